package servers

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

const apicurioVersion = "2.3.1.Final"

// RegistryServer is an Apicurio Registry, which has Confluent's API.
type RegistryServer struct {
	external string // URL of a registry that is not ours; then all else is nil
	dir      string
	jars     string
	ports    *ports
	process  *process
}

// Registry starts a schema registry that keeps its schemas in memory, or returns the one that
// TWGD_E2E_REGISTRY names. Close it.
func Registry(ctx context.Context) (*RegistryServer, error) {
	if url := os.Getenv(EnvRegistry); url != "" {
		return &RegistryServer{external: url}, nil
	}
	jars, err := installRegistry(ctx)
	if err != nil {
		return nil, err
	}
	s := &RegistryServer{jars: jars}
	if s.dir, err = os.MkdirTemp("", "twgd-registry-"); err != nil {
		return nil, fmt.Errorf("make the registry's folder: %w", err)
	}
	if s.ports, err = reservePorts(1); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	s.process = &process{name: "the schema registry", command: s.command, death: syscall.SIGKILL,
		log: filepath.Join(s.dir, "registry.log"), ready: s.answers, limit: 2 * time.Minute}
	if err := s.process.start(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *RegistryServer) command() *exec.Cmd {
	cmd := exec.Command("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-Dquarkus.http.host=127.0.0.1",
		"-Dquarkus.http.port="+strconv.Itoa(s.ports.numbers[0]), "-jar", "apicurio-registry-app-"+apicurioVersion+"-runner.jar")
	cmd.Dir = s.jars
	return cmd
}

func (s *RegistryServer) answers(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL()+"/subjects", nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

// URL is the address of Confluent's API.
func (s *RegistryServer) URL() string {
	if s.external != "" {
		return s.external
	}
	return "http://" + loopback(s.ports.numbers[0]) + "/apis/ccompat/v6"
}

// Close ends the registry and removes its files. An external one is left alone.
func (s *RegistryServer) Close() error {
	if s.external != "" {
		return nil
	}
	var errs []error
	if s.process != nil {
		errs = append(errs, s.process.stop(syscall.SIGKILL))
	}
	if s.ports != nil {
		s.ports.release()
	}
	return errors.Join(append(errs, os.RemoveAll(s.dir))...)
}

// installRegistry returns the folder with the registry's jars.
func installRegistry(ctx context.Context) (jars string, err error) {
	if _, err := need("the schema registry", "java", installJava); err != nil {
		return "", err
	}
	return installed(ctx, "apicurio-"+apicurioVersion, func(ctx context.Context, dir string) error {
		mvn, err := need("the schema registry", "mvn", installMaven)
		if err != nil {
			return err
		}
		err = runTool(ctx, nil, mvn, "-q", "-B", "-ntp", mavenDependency+":copy",
			"-Dartifact=io.apicurio:apicurio-registry-app:"+apicurioVersion+":tar.gz:all", "-DoutputDirectory="+dir)
		if err != nil {
			return err
		}
		packed := filepath.Join(dir, "apicurio-registry-app-"+apicurioVersion+"-all.tar.gz")
		return errors.Join(runTool(ctx, nil, "tar", "-xzf", packed, "-C", dir), os.Remove(packed))
	})
}
