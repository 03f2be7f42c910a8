package servers

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

const motoVersion = "5.2.7"

// MotoRegion is the region that MotoServer.Env selects.
const MotoRegion = "us-east-1"

// MotoServer emulates AWS Glue and S3 in memory. It does not verify signatures.
type MotoServer struct {
	python  string
	dir     string
	ports   *ports
	process *process
}

// Moto starts the emulator. Close it.
func Moto(ctx context.Context) (*MotoServer, error) {
	python, err := installMoto(ctx)
	if err != nil {
		return nil, err
	}
	s := &MotoServer{python: python}
	if s.ports, err = reservePorts(1); err != nil {
		return nil, err
	}
	s.dir, err = os.MkdirTemp("", "twgd-moto-")
	s.process = &process{name: "moto", command: s.command, death: syscall.SIGKILL, log: filepath.Join(s.dir, "moto.log"), ready: s.listens, limit: 3 * time.Minute}
	if err == nil {
		err = s.process.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *MotoServer) command() *exec.Cmd {
	cmd := exec.Command(s.python, "-I", "-m", "moto.server", "-H", "127.0.0.1", "-p", strconv.Itoa(s.ports.numbers[0]))
	cmd.Env = append(os.Environ(), "HOME="+s.dir, "AWS_EC2_METADATA_DISABLED=true")
	return cmd
}

func (s *MotoServer) listens(context.Context) error {
	conn, err := net.Dial("tcp", loopback(s.ports.numbers[0]))
	if err != nil {
		return err
	}
	return conn.Close()
}

// URL is the endpoint of all services.
func (s *MotoServer) URL() string { return "http://" + loopback(s.ports.numbers[0]) }

// Env returns environment variables with dummy credentials and the region.
func (s *MotoServer) Env() []string {
	return []string{"AWS_ACCESS_KEY_ID=testing", "AWS_SECRET_ACCESS_KEY=testing", "AWS_REGION=" + MotoRegion,
		"AWS_DEFAULT_REGION=" + MotoRegion, "AWS_EC2_METADATA_DISABLED=true"}
}

// Python is like PythonJSON, for a script that imports boto3. Its clients connect to the emulator.
func (s *MotoServer) Python(ctx context.Context, script string, in, out any, args ...string) error {
	return runPythonJSON(ctx, s.python, append(s.Env(), "AWS_ENDPOINT_URL="+s.URL()), script, in, out, args...)
}

// Close stops the emulator.
func (s *MotoServer) Close() error {
	defer s.ports.release()
	return errors.Join(s.process.stop(syscall.SIGKILL), os.RemoveAll(s.dir))
}

func installMoto(ctx context.Context) (interpreter string, err error) {
	return pythonEnvironment(ctx, "moto", "--no-compile", "moto[glue,s3]=="+motoVersion, "flask", "flask-cors")
}
