package servers

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const (
	rustVersion = "1.96.0"
	lxmlVersion = "6.2.1"
)

func installClang(ctx context.Context) (string, error) {
	if _, err := Program(ctx, "wasm-ld-22", "lld-22"); err != nil {
		return "", err
	}
	return Program(ctx, "clang-22", "clang-22")
}

// Clang runs the C compiler, which can link WebAssembly.
func Clang(ctx context.Context, args ...string) error {
	clang, err := installClang(ctx)
	if err != nil {
		return err
	}
	return runTool(ctx, nil, clang, args...)
}

// wasiPackages are those of Debian that docs/examples/functions/build-xslt.sh asks for.
var wasiPackages = []string{"clang-22", "lld-22", "llvm-22", "wasi-libc", "libclang-rt-22-dev-wasm32", "dpkg-dev"}

// InstallWASI installs the tools that compile C libraries to WebAssembly, unless dpkg has them all.
func InstallWASI(ctx context.Context) error {
	find := func() string {
		if exec.CommandContext(ctx, "dpkg", append([]string{"--status"}, wasiPackages...)...).Run() != nil {
			return ""
		}
		return "dpkg"
	}
	_, err := fromDebian(ctx, "a C compiler for WASI", strings.Join(wasiPackages, " "), find, func(ctx context.Context) error {
		return runTool(ctx, debianQuiet, "apt-get", append([]string{"install", "-q", "-y", "--no-install-recommends"}, wasiPackages...)...)
	})
	return err
}

// Rustc runs a Rust compiler that has the target wasm32-unknown-unknown. It installs one on first use.
func Rustc(ctx context.Context, args ...string) error {
	dir, err := installed(ctx, "rust-"+rustVersion, func(ctx context.Context, dir string) error {
		micromamba, err := need("Rust", "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
		if err != nil {
			return err
		}
		// The dependencies are a C toolchain, which this target does not use.
		return runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--no-deps", "--prefix", filepath.Join(dir, "env"), "--override-channels",
			"--channel", "conda-forge", "rust="+rustVersion, "rust-std-wasm32-unknown-unknown="+rustVersion)
	})
	if err != nil {
		return err
	}
	return runTool(ctx, nil, filepath.Join(dir, "env", "bin", "rustc"), args...)
}

// installLxml returns a folder for the PYTHONPATH of the interpreter that Python returns.
func installLxml(ctx context.Context) (string, error) {
	return pythonLibrary(ctx, "lxml", "lxml=="+lxmlVersion)
}

// Sidecar is a Python script that has pyarrow and lxml, and takes the option --listen.
type Sidecar struct {
	dir     string
	ports   *ports
	process *process
}

// StartSidecar runs a script with additional environment variables. Close it.
func StartSidecar(ctx context.Context, env []string, script string, args ...string) (*Sidecar, error) {
	python, err := Python(ctx)
	if err != nil {
		return nil, err
	}
	lxml, err := installLxml(ctx)
	if err != nil {
		return nil, err
	}
	s := new(Sidecar)
	if s.ports, err = reservePorts(1); err != nil {
		return nil, err
	}
	s.dir, err = os.MkdirTemp("", "twgd-sidecar-")
	s.process = &process{name: filepath.Base(script), death: syscall.SIGKILL, log: filepath.Join(s.dir, "log"), limit: 3 * time.Minute,
		command: func() *exec.Cmd {
			cmd := exec.Command(python, append([]string{script, "--listen", s.Address()}, args...)...)
			cmd.Env = append(append(append(os.Environ(), pythonEnv(python)...), "PYTHONPATH="+lxml), env...)
			return cmd
		},
		ready: func(context.Context) error {
			conn, err := net.Dial("tcp", s.Address())
			if err == nil {
				err = conn.Close()
			}
			return err
		}}
	if err == nil {
		err = s.Start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Address is the host and the port, which stay the same across restarts.
func (s *Sidecar) Address() string { return loopback(s.ports.numbers[0]) }

// Start starts the script again after Kill.
func (s *Sidecar) Start(ctx context.Context) error { return s.process.start(ctx) }

// Kill ends the script at once.
func (s *Sidecar) Kill() error { return s.process.stop(syscall.SIGKILL) }

// Pause makes the script hang with its connections open.
func (s *Sidecar) Pause() error { return s.process.signal(syscall.SIGSTOP) }

// Continue ends a pause.
func (s *Sidecar) Continue() error { return s.process.signal(syscall.SIGCONT) }

// Close ends the script and removes its files.
func (s *Sidecar) Close() error {
	defer s.ports.release()
	return errors.Join(s.Kill(), os.RemoveAll(s.dir))
}
