package servers

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
)

// pythonEnv makes the environment's folder the home, so that nothing is read from or left in the
// user's.
func pythonEnv(interpreter string) []string {
	return []string{"HOME=" + filepath.Dir(filepath.Dir(interpreter)), "PYTHONDONTWRITEBYTECODE=1"}
}

// ownOutput leaves standard output to Python's own prints: DuckDB draws a progress bar there during
// queries that take more than two seconds.
const ownOutput = "import os, sys; sys.stdout = os.fdopen(os.dup(1), 'w'); os.dup2(2, 1)\n"

// PythonJSON runs a script with the arguments in sys.argv[1:], gives it the value in as JSON on its
// standard input (nothing where in is nil), and decodes the JSON that it prints into out. In
// DuckDB, load_extension("avro") works.
func PythonJSON(ctx context.Context, script string, in, out any, args ...string) error {
	interpreter, err := Python(ctx)
	if err != nil {
		return err
	}
	return runPythonJSON(ctx, interpreter, nil, script, in, out, args...)
}

func pythonCommand(ctx context.Context, interpreter string, env []string, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, interpreter, append([]string{"-I", "-c", ownOutput + script}, args...)...)
	cmd.Env = append(append(os.Environ(), pythonEnv(interpreter)...), env...)
	return cmd
}

// runPythonJSON is PythonJSON for any interpreter, with additional environment variables.
func runPythonJSON(ctx context.Context, interpreter string, env []string, script string, in, out any, args ...string) error {
	cmd := pythonCommand(ctx, interpreter, env, script, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if in != nil {
		input, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("encode the script's input: %w", err)
		}
		cmd.Stdin = bytes.NewReader(input)
	}
	stdout, stderr, err := outputs(cmd)
	if err != nil {
		return fmt.Errorf("run a Python script: %w: %s", err, lastLine(stderr))
	}
	if err := json.Unmarshal(stdout, out); err != nil {
		return fmt.Errorf("decode the script's output %.200q: %w", stdout, err)
	}
	return nil
}
