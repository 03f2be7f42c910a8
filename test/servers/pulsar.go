package servers

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// EnvPulsar names a running Pulsar by its service URL and its admin URL, separated by a comma. It
// must allow anonymous access and have no retention policy.
const EnvPulsar = "TWGD_E2E_PULSAR"

const (
	pulsarVersion       = "4.2.4" // as pinned in pulsar.pom.xml
	pulsarPythonVersion = "3.13.0"
	pulsarSigningKey    = "a key that signs the tokens of tests"
)

//go:embed pulsar.pom.xml
var pulsarPom []byte

// installPulsar returns the folder with the broker's jars.
func installPulsar(ctx context.Context) (lib string, err error) {
	return installJars(ctx, "Pulsar", "pulsar-"+pulsarVersion, pulsarPom)
}

// PulsarPython is like PythonJSON, for a script that imports Apache's client, pulsar.
func PulsarPython(ctx context.Context, script string, in, out any, args ...string) error {
	path, err := PulsarPythonPath(ctx)
	if err != nil {
		return err
	}
	return PythonJSON(ctx, fmt.Sprintf("sys.path.append(%q)\n", path)+script, in, out, args...)
}

// PulsarJava runs a source file with Apache's Java client, and decodes the last line of its output as JSON.
func PulsarJava(ctx context.Context, file string, out any, args ...string) error {
	dir, err := installPulsar(ctx)
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "java", append([]string{"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(dir, "*"), file}, args...)...)
	var problems bytes.Buffer
	cmd.Stderr = &problems
	printed, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%s: %w: %s", file, err, &problems)
	}
	printed = bytes.TrimSpace(printed)
	return json.Unmarshal(printed[bytes.LastIndexByte(printed, '\n')+1:], out)
}

// PulsarPythonPath returns the folder from which a script can import pulsar.
func PulsarPythonPath(ctx context.Context) (string, error) {
	return pythonLibrary(ctx, "pulsar-client", "pulsar-client=="+pulsarPythonVersion)
}

// PulsarOptions shape a server.
type PulsarOptions struct {
	// Secure adds a TLS listener and authorization, by PulsarToken or a client certificate. Clients
	// without credentials are superusers. The broker also numbers its messages. EnvPulsar is ignored.
	// Its advertised listener named external has only a TLS address.
	Secure bool
}

// PulsarServer is one Apache Pulsar: broker, bookie and metadata store in one process.
type PulsarServer struct {
	URL, AdminURL string
	TLSURL        string       // with Secure
	Certificates  Certificates // with Secure

	dir     string
	ports   *ports
	process *process // nil if the server is external
}

// Pulsar starts a server, or returns the one that TWGD_E2E_PULSAR names. Close it.
func Pulsar(ctx context.Context, options PulsarOptions) (*PulsarServer, error) {
	if external := os.Getenv(EnvPulsar); external != "" && !options.Secure {
		service, admin, _ := strings.Cut(external, ",")
		return &PulsarServer{URL: service, AdminURL: admin}, nil
	}
	lib, err := installPulsar(ctx)
	if err != nil {
		return nil, err
	}
	p := &PulsarServer{}
	if err = p.configure(options); err == nil {
		p.process = &process{name: "Pulsar", command: func() *exec.Cmd { return p.command(lib) }, death: syscall.SIGKILL,
			log: filepath.Join(p.dir, "pulsar.log"), ready: p.answers, limit: 10 * time.Minute}
		err = p.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// The bookie reads this file too, and listens on all interfaces unless one is named.
const pulsarConfig = `clusterName=standalone
bindAddress=127.0.0.1
advertisedAddress=127.0.0.1
brokerServicePort=%d
webServicePort=%d
listeningInterface=lo
allowLoopback=true
httpServerEnabled=false
# The bookie's default is too small for a chunk of the maximum message size.
nettyMaxFrameSizeBytes=5253120
diskUsageThreshold=0.99
diskUsageWarnThreshold=0.99
managedLedgerDefaultEnsembleSize=1
managedLedgerDefaultWriteQuorum=1
managedLedgerDefaultAckQuorum=1
managedLedgerCacheSizeMB=32
dbStorage_writeCacheMaxSizeMb=32
dbStorage_readAheadCacheMaxSizeMb=16
loadManagerClassName=org.apache.pulsar.broker.loadbalance.NoopLoadManager
brokerDeleteInactiveTopicsEnabled=false
`

const pulsarSecureConfig = `brokerServicePortTls=%d
tlsCertificateFilePath=chain.pem
tlsKeyFilePath=%s
tlsTrustCertsFilePath=%s
authenticationEnabled=true
authenticationProviders=org.apache.pulsar.broker.authentication.AuthenticationProviderToken,org.apache.pulsar.broker.authentication.AuthenticationProviderTls
authenticationRefreshCheckSeconds=1
tokenSecretKey=data:;base64,%s
authorizationEnabled=true
anonymousUserRole=anonymous
superUserRoles=anonymous,twgd test client
brokerEntryMetadataInterceptors=org.apache.pulsar.common.intercept.AppendIndexMetadataInterceptor
exposingBrokerEntryMetadataToClientEnabled=true
`

const pulsarLogConfig = `status=error
appender.out.type=Console
appender.out.name=out
appender.out.layout.type=PatternLayout
appender.out.layout.pattern=%d{HH:mm:ss.SSS} %p %m (%c{1})%n%throwable
rootLogger.level=warn
rootLogger.appenderRef.out.ref=out
`

func (p *PulsarServer) configure(options PulsarOptions) (err error) {
	if p.dir, err = os.MkdirTemp("", "twgd-pulsar-"); err != nil {
		return err
	}
	if p.ports, err = reservePorts(3); err != nil {
		return err
	}
	service, admin, secure := p.ports.numbers[0], p.ports.numbers[1], p.ports.numbers[2]
	p.URL, p.AdminURL = "pulsar://"+loopback(service), "http://"+loopback(admin)
	config := fmt.Sprintf(pulsarConfig, service, admin)
	if options.Secure {
		if p.Certificates, err = MakeCertificates(p.dir); err != nil {
			return err
		}
		if err := p.writeChain(); err != nil {
			return err
		}
		p.TLSURL = "pulsar+ssl://" + loopback(secure)
		config += fmt.Sprintf("internalListenerName=internal\nadvertisedListeners=internal:%s,internal:%s,external:pulsar+ssl://localhost:%d\n", p.URL, p.TLSURL, secure)
		config += fmt.Sprintf(pulsarSecureConfig, secure, p.Certificates.Server, p.Certificates.CA, base64.StdEncoding.EncodeToString([]byte(pulsarSigningKey)))
	}
	return errors.Join(os.WriteFile(filepath.Join(p.dir, "standalone.conf"), []byte(config), 0o644),
		os.WriteFile(filepath.Join(p.dir, "log4j2.properties"), []byte(pulsarLogConfig), 0o644))
}

// writeChain copies the server's certificates without the key before them, which Pulsar cannot skip.
func (p *PulsarServer) writeChain() error {
	both, err := os.ReadFile(p.Certificates.Server)
	if err != nil {
		return err
	}
	_, chain := pem.Decode(both)
	return os.WriteFile(filepath.Join(p.dir, "chain.pem"), chain, 0o644)
}

func (p *PulsarServer) command(lib string) *exec.Cmd {
	args := []string{"-Xmx512m", "-XX:MaxDirectMemorySize=512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-XX:+ExitOnOutOfMemoryError",
		"-Dlog4j2.configurationFile=log4j2.properties", "-Dio.netty.tryReflectionSetAccessible=true"}
	for _, module := range []string{"java.base/sun.net", "java.base/java.lang", "java.base/java.nio", "java.base/java.util.zip", "java.base/jdk.internal.misc",
		"java.base/jdk.internal.platform", "java.management/sun.management", "jdk.management/com.sun.management.internal"} {
		args = append(args, "--add-opens", module+"=ALL-UNNAMED")
	}
	cmd := exec.Command("java", append(args, "-cp", filepath.Join(lib, "*"), "org.apache.pulsar.PulsarStandaloneStarter",
		"-c", "standalone.conf", "--no-functions-worker", "--no-stream-storage", "--advertised-address", "127.0.0.1",
		"--bookkeeper-dir", filepath.Join(p.dir, "bookkeeper"), "--metadata-dir", filepath.Join(p.dir, "metadata"))...)
	cmd.Dir = p.dir
	return cmd
}

// answers waits for the default namespace, which is created seconds after the ports open.
func (p *PulsarServer) answers(ctx context.Context) error {
	var namespaces []string
	if err := p.Admin(ctx, http.MethodGet, "namespaces/public", nil, &namespaces); err != nil {
		return err
	}
	if !slices.Contains(namespaces, "public/default") {
		return errors.New("public/default does not exist yet")
	}
	return nil
}

// Admin calls a path below /admin/v2/. in and out are JSON values, and may be nil.
func (p *PulsarServer) Admin(ctx context.Context, method, path string, in, out any) (err error) {
	var body []byte
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	request, err := http.NewRequestWithContext(ctx, method, p.AdminURL+"/admin/v2/"+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return err
	}
	if response.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %.300s", method, path, response.Status, body)
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

// PulsarToken returns a token that a Secure server accepts for a role.
func PulsarToken(role string, expires time.Time) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, role, expires.Unix()))
	mac := hmac.New(sha256.New, []byte(pulsarSigningKey))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}

// Start starts the server again after Kill, on the same ports and data.
func (p *PulsarServer) Start(ctx context.Context) error {
	if p.process == nil {
		return ErrExternal
	}
	return p.process.start(ctx)
}

// Kill ends the server by SIGKILL.
func (p *PulsarServer) Kill() error {
	if p.process == nil {
		return ErrExternal
	}
	return p.process.stop(syscall.SIGKILL)
}

// Close ends the server and removes its data.
func (p *PulsarServer) Close() (err error) {
	if p.process != nil {
		err = p.Kill()
	}
	if p.ports != nil {
		p.ports.release()
	}
	return errors.Join(err, os.RemoveAll(p.dir))
}
