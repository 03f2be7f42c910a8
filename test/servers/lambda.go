package servers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// lambdaEmulatorVersion is pinned; it names the folder in the cache.
const lambdaEmulatorVersion = "v0.0.0-20261030222936-bef5c4ba774d"

// LambdaEmulator is AWS's runtime interface emulator with one function.
type LambdaEmulator struct {
	address string
	ports   *ports
	process *process
}

// Lambda starts the emulator, which starts the program bootstrap in dir at the first invocation. env is the function's
// whole environment, including settings such as AWS_LAMBDA_FUNCTION_TIMEOUT. Close it.
func Lambda(ctx context.Context, dir string, env []string) (*LambdaEmulator, error) {
	bin, err := installed(ctx, "aws-lambda-rie-"+lambdaEmulatorVersion, buildLambdaEmulator)
	if err != nil {
		return nil, err
	}
	e := &LambdaEmulator{}
	if e.ports, err = reservePorts(2); err != nil {
		return nil, err
	}
	e.address = loopback(e.ports.numbers[0])
	e.process = &process{name: "the Lambda emulator", death: syscall.SIGKILL, log: filepath.Join(dir, "emulator.log"), limit: time.Minute,
		command: func() *exec.Cmd {
			cmd := exec.Command(filepath.Join(bin, "aws-lambda-rie"), "--runtime-interface-emulator-address", e.address,
				"--runtime-api-address", loopback(e.ports.numbers[1]), filepath.Join(dir, "bootstrap"))
			cmd.Dir, cmd.Env = dir, env
			return cmd
		},
		ready: func(ctx context.Context) error {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", e.address)
			if err == nil {
				err = c.Close()
			}
			return err
		}}
	if err := e.process.start(ctx); err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return e, nil
}

func buildLambdaEmulator(ctx context.Context, dir string) error {
	goTool, err := need("The Lambda emulator", "go", installGo)
	if err != nil {
		return err
	}
	return runTool(ctx, []string{"GOFLAGS=-trimpath -gcflags=all=-dwarf=false", "GOWORK=off", "CGO_ENABLED=0", "GOBIN=" + dir}, goTool, "install", "-ldflags=-s -w",
		"github.com/aws/aws-lambda-runtime-interface-emulator/cmd/aws-lambda-rie@"+lambdaEmulatorVersion)
}

// Invoke returns the function's response or error object, or the emulator's text after a timeout.
func (e *LambdaEmulator) Invoke(ctx context.Context, event string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+e.address+"/2015-03-31/functions/function/invocations", strings.NewReader(event))
	if err != nil {
		return "", err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// Function returns the id of the function's process, or 0 if there is none.
func (e *LambdaEmulator) Function() int {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", e.process.pid()))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
			return pid
		}
	}
	return 0
}

// Signal sends a signal to the function's process.
func (e *LambdaEmulator) Signal(sig syscall.Signal) error {
	pid := e.Function()
	if pid == 0 {
		return errors.New("the function is not running")
	}
	return syscall.Kill(pid, sig)
}

// Log returns the end of what the emulator and the function have printed.
func (e *LambdaEmulator) Log() string { return tail(e.process.log, 20_000) }

// Close ends the function and the emulator.
func (e *LambdaEmulator) Close() error {
	_ = e.Signal(syscall.SIGKILL) // it may not be running
	defer e.ports.release()
	return e.process.stop(syscall.SIGKILL)
}
