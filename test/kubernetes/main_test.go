//go:build e2e

// Package kubernetes tests the Helm chart and the release's image in real pods. The test binary
// builds the images, and then runs itself again inside the namespaces of cluster.sh.
package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	// envWork names the cluster's directory. It is set only inside the namespaces.
	envWork = "TWGD_E2E_KUBERNETES_DIR"

	lastRelease = "0.4.0"

	// chart is the packaged chart of this checkout, as a word of the shell.
	chart = `"$` + envWork + `"/current/twgd-*.tgz`
)

func TestMain(m *testing.M) {
	if os.Getenv(envWork) != "" {
		os.Exit(m.Run())
	}
	if err := runInCluster(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "kubernetes:", err)
		os.Exit(1)
	}
}

func runInCluster(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return errors.New("the cluster needs root")
	}
	env, err := installTools(ctx)
	if err != nil {
		return err
	}
	work, err := os.MkdirTemp("", "twgd-pods-")
	if err != nil {
		return err
	}
	if err := buildImages(ctx, work); err != nil {
		return errors.Join(err, os.RemoveAll(work))
	}
	cmd := exec.Command("bash", append([]string{"cluster.sh", work}, os.Args...)...)
	cmd.Env = append(env, "HOME="+work, envWork+"="+work)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w; the logs are in %s/log", err, work)
	}
	return os.RemoveAll(work)
}

// installTools returns the cluster's environment. It omits the user's variables, so that nothing
// refers to another cluster or server.
func installTools(ctx context.Context) (env []string, err error) {
	for program, pkg := range map[string]string{"ip": "iproute2", "gcc": "build-essential", "openssl": "openssl"} {
		if _, err := servers.Program(ctx, program, pkg); err != nil {
			return nil, err
		}
	}
	programs, cni, err := servers.KubernetesTools(ctx)
	if err != nil {
		return nil, err
	}
	cache, err := servers.CacheDir()
	path := strings.Join(append(programs, os.Getenv("PATH")), ":")
	return []string{"PATH=" + path, "CNI_BIN=" + cni, "TMPDIR=" + os.TempDir(), "TWGD_CACHE=" + filepath.Dir(cache), "AWS_EC2_METADATA_DISABLED=true"}, err
}

// buildImages packages this checkout in work/current, and the last release's binary in work/released.
func buildImages(ctx context.Context, work string) error {
	current, err := harness.Build(ctx, work)
	if err != nil {
		return err
	}
	released, err := servers.Release(ctx, lastRelease)
	if err != nil {
		return err
	}
	for name, program := range map[string]string{"current": current, "released": released} {
		cmd := exec.CommandContext(ctx, "go", "-C", "../../deploy", "run", "./release", "-root", "..",
			"-out", filepath.Join(work, name), "-platforms", "linux/"+runtime.GOARCH, "-image", program)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("building the %s image: %w\n%s", name, err, out)
		}
	}
	return nil
}

// importImages loads both images. They are built under the same name, so the released one is renamed first.
func (n namespace) importImages() {
	n.run(`cd "$` + envWork + `"; export CONTAINERD_NAMESPACE=k8s.io
		ctr images import released/*_image.tar
		ctr images tag --force "$(ctr images list -q | grep /twgd: | tail -n 1)" docker.io/library/twgd:` + lastRelease + `
		ctr images import current/*_image.tar`)
}
