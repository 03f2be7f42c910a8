package servers

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stream-arrow/twgd/test/azurelab"
)

// The pinned versions name the folders in the cache. Earlier releases of Azurite cannot start a
// listing at a key.
const (
	fakeGCSVersion = "v1.56.1"
	azuriteVersion = "3.38.0"
)

const azuriteAccount, azuriteKey = "twgdtest", "twgd-test-secret"

// Emulator is an in-memory emulator of Google Cloud Storage or Azure Blob Storage.
type Emulator struct {
	scheme  string // gs or azblob
	dir     string
	ports   *ports
	process *process
	lake    *httptest.Server // replaces the three fields above
}

// GCS starts fake-gcs-server. Its locations are anonymous, so clients look for no credentials.
// Close it.
func GCS(ctx context.Context) (*Emulator, error) {
	program, err := installFakeGCS(ctx)
	if err != nil {
		return nil, err
	}
	return startEmulator(ctx, "gs", "fake-gcs-server", func(port string) *exec.Cmd {
		return exec.Command(program, "-scheme", "http", "-host", "127.0.0.1", "-port", port, "-backend", "memory", "-log-level", "error")
	})
}

// Azurite starts the blob service of Microsoft's emulator. Clients need [AzuriteEnv]. Close it.
func Azurite(ctx context.Context) (*Emulator, error) {
	script, err := installAzurite(ctx)
	if err != nil {
		return nil, err
	}
	return startEmulator(ctx, "azblob", "Azurite", func(port string) *exec.Cmd {
		cmd := exec.Command("node", script, "--blobHost", "127.0.0.1", "--blobPort", port, "--blobKeepAliveTimeout", "600",
			"--inMemoryPersistence", "--disableTelemetry", "--skipApiVersionCheck", "--silent")
		cmd.Env = append(os.Environ(), "AZURITE_ACCOUNTS="+azuriteAccount+":"+AzuriteEnv()["AZURE_STORAGE_KEY"])
		return cmd
	})
}

// DataLake starts an emulation of an Azure account with a hierarchical namespace. Its locations have
// the scheme abfss. Clients need [AzuriteEnv]. Close it.
func DataLake() *Emulator {
	return &Emulator{scheme: "azblob", lake: httptest.NewServer(&azurelab.Account{})}
}

// AzuriteEnv holds the account key, and keeps the SDK from contacting a metadata service.
func AzuriteEnv() map[string]string {
	return map[string]string{
		"AZURE_STORAGE_ACCOUNT": azuriteAccount, "AZURE_STORAGE_KEY": base64.StdEncoding.EncodeToString([]byte(azuriteKey)),
		"AZURE_STORAGE_CONNECTION_STRING": "", "AZURE_TOKEN_CREDENTIALS": "EnvironmentCredential",
	}
}

func startEmulator(ctx context.Context, scheme, name string, command func(port string) *exec.Cmd) (_ *Emulator, err error) {
	e := &Emulator{scheme: scheme}
	if e.dir, err = os.MkdirTemp("", "twgd-"+scheme+"-"); err != nil {
		return nil, fmt.Errorf("create the directory of %s: %w", name, err)
	}
	if e.ports, err = reservePorts(1); err != nil {
		return nil, errors.Join(err, os.RemoveAll(e.dir))
	}
	e.process = &process{name: name, death: syscall.SIGKILL, log: filepath.Join(e.dir, "log"), limit: 5 * time.Minute,
		command: func() *exec.Cmd {
			cmd := command(strconv.Itoa(e.ports.numbers[0]))
			cmd.Dir = e.dir
			return cmd
		},
		ready: func(ctx context.Context) error { _, err := e.NewBucket(ctx); return err },
	}
	if err := e.process.start(ctx); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

// Close ends the emulator and discards its data.
func (e *Emulator) Close() error {
	if e.lake != nil {
		e.lake.Close()
		return nil
	}
	defer e.ports.release()
	return errors.Join(e.process.stop(syscall.SIGKILL), os.RemoveAll(e.dir))
}

// Address returns the emulator's host and port.
func (e *Emulator) Address() string {
	if e.lake != nil {
		return e.lake.Listener.Addr().String()
	}
	return loopback(e.ports.numbers[0])
}

// URL returns the location of a prefix in a bucket or container.
func (e *Emulator) URL(bucket, prefix string) string {
	if e.lake != nil {
		return (&url.URL{Scheme: "abfss", User: url.User(bucket), Host: azuriteAccount + ".dfs.core.windows.net", Path: prefix,
			RawQuery: "endpoint=" + e.lake.URL + "/" + azuriteAccount}).String()
	}
	query := "anonymous=true&endpoint=http://" + e.Address()
	if e.scheme == "azblob" {
		query = "storage_account=" + azuriteAccount + "&endpoint=http://" + e.Address() + "/" + azuriteAccount
	}
	return (&url.URL{Scheme: e.scheme, Host: bucket, Path: prefix, RawQuery: query}).String()
}

// NewBucket creates an empty bucket or container and returns its name.
func (e *Emulator) NewBucket(ctx context.Context) (name string, err error) {
	name = "twgd-" + strings.ToLower(rand.Text()[:12])
	if e.scheme == "gs" {
		_, err = e.send(ctx, http.MethodPost, "/storage/v1/b", url.Values{}, fmt.Appendf(nil, `{"name": %q}`, name))
	} else {
		_, err = e.send(ctx, http.MethodPut, "/"+name, url.Values{"restype": {"container"}}, nil)
	}
	return name, err
}

// send makes a request without the client libraries that twgd uses.
func (e *Emulator) send(ctx context.Context, method, path string, query url.Values, body []byte) ([]byte, error) {
	if e.scheme == "azblob" {
		path = "/" + azuriteAccount + path
		signAzurite(query)
	}
	r, err := http.NewRequestWithContext(ctx, method, "http://"+e.Address()+path+"?"+query.Encode(), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.Close = true
	if e.scheme == "azblob" && body != nil {
		r.Header.Set("X-Ms-Blob-Type", "BlockBlob")
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	out, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %.300s", method, path, resp.Status, out)
	}
	return out, err
}

// signAzurite adds an account SAS to a query.
func signAzurite(query url.Values) {
	const permissions, service, resources, expiry, version = "rwdlac", "b", "sco", "2200-01-01T00:00:00Z", "2019-12-12"
	mac := hmac.New(sha256.New, []byte(azuriteKey))
	io.WriteString(mac, strings.Join([]string{azuriteAccount, permissions, service, resources, "", expiry, "", "", version, ""}, "\n"))
	for name, value := range map[string]string{"sp": permissions, "ss": service, "srt": resources, "se": expiry, "sv": version,
		"sig": base64.StdEncoding.EncodeToString(mac.Sum(nil))} {
		query.Set(name, value)
	}
}

func installFakeGCS(ctx context.Context) (program string, err error) {
	dir, err := installed(ctx, "fake-gcs-server-"+fakeGCSVersion, func(ctx context.Context, dir string) error {
		goTool, err := need("fake-gcs-server", "go", installGo)
		if err != nil {
			return err
		}
		// The tag shortens the build.
		return runTool(ctx, []string{"GOBIN=" + dir, "GOFLAGS=", "CGO_ENABLED=0"}, goTool, "install", "-trimpath", "-gcflags=all=-dwarf=false", "-tags", "disable_grpc_modules",
			"-ldflags", "-s -w", "github.com/fsouza/fake-gcs-server@"+fakeGCSVersion)
	})
	return filepath.Join(dir, "fake-gcs-server"), err
}

func installAzurite(ctx context.Context) (script string, err error) {
	npm, err := need("Azurite", "npm", installNode)
	if err != nil {
		return "", err
	}
	dir, err := installed(ctx, "azurite-"+azuriteVersion, func(ctx context.Context, dir string) error {
		return runTool(ctx, nil, npm, "install", "--prefix", dir, "--no-audit", "--no-fund", "--ignore-scripts", "azurite@"+azuriteVersion)
	})
	return filepath.Join(dir, "node_modules", "azurite", "dist", "src", "blob", "main.js"), err
}
