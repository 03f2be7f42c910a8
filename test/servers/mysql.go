package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const mysqlVersion = "8.4"

// installMySQL returns the folder with the programs mysqld and mysql.
func installMySQL(ctx context.Context) (bin string, err error) {
	dir, err := installed(ctx, "mysql-"+mysqlVersion, func(ctx context.Context, dir string) error {
		micromamba, err := need("MySQL", "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
		if err != nil {
			return err
		}
		return runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--prefix", filepath.Join(dir, "env"), "--override-channels",
			"--channel", "conda-forge", "mysql-server="+mysqlVersion, "mysql-client="+mysqlVersion)
	})
	return filepath.Join(dir, "env", "bin"), err
}

// MySQLServer is a MySQL server that writes a binlog. Its time zone is UTC, and its user root has no password.
type MySQLServer struct {
	Port int // on 127.0.0.1

	bin     string
	dir     string
	ports   *ports
	process *process
}

// MySQL starts a server without databases. [Install] leaves it out, so the first call installs it. Close it.
func MySQL(ctx context.Context) (_ *MySQLServer, err error) {
	bin, err := installMySQL(ctx)
	if err != nil {
		return nil, err
	}
	account, err := user.Current()
	if err != nil {
		return nil, err
	}
	s := &MySQLServer{bin: bin}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if s.dir, err = os.MkdirTemp("", "twgd-mysql-"); err != nil {
		return nil, err
	}
	if s.ports, err = reservePorts(1); err != nil {
		return nil, err
	}
	s.Port = s.ports.numbers[0]

	mysqld := filepath.Join(bin, "mysqld")
	common := []string{"--no-defaults", "--user=" + account.Username, "--datadir=" + filepath.Join(s.dir, "data")}
	if err := runTool(ctx, nil, mysqld, append(common, "--initialize-insecure")...); err != nil {
		return nil, err
	}
	s.process = &process{name: "MySQL", death: syscall.SIGKILL, log: filepath.Join(s.dir, "mysql.log"), limit: 3 * time.Minute,
		ready: func(ctx context.Context) error {
			_, err := s.Query(ctx, "SELECT 1")
			return err
		},
		command: func() *exec.Cmd {
			return exec.Command(mysqld, append(common, "--bind-address=127.0.0.1", "--port="+strconv.Itoa(s.Port),
				"--socket="+filepath.Join(s.dir, "mysql.sock"), "--mysqlx=OFF", "--performance-schema=OFF",
				"--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci", "--default-time-zone=+00:00",
				"--sync-binlog=0", "--innodb-flush-log-at-trx-commit=2")...)
		}}
	return s, s.process.start(ctx)
}

// Query runs statements as root, and returns a line for each row of their results. Tabs separate the values, and
// nothing is escaped.
func (s *MySQLServer) Query(ctx context.Context, statements string) (rows []string, err error) {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, "mysql"), "--no-defaults", "--host=127.0.0.1", "--port="+strconv.Itoa(s.Port),
		"--user=root", "--default-character-set=utf8mb4", "--batch", "--raw", "--skip-column-names")
	cmd.Stdin = strings.NewReader(statements)
	stdout, stderr, err := outputs(cmd)
	if err != nil {
		return nil, fmt.Errorf("mysql: %w: %s", err, lastLine(stderr))
	}
	return strings.FieldsFunc(string(stdout), func(r rune) bool { return r == '\n' }), nil
}

// Close kills the server and removes its directory.
func (s *MySQLServer) Close() (err error) {
	if s.process != nil {
		err = s.process.stop(syscall.SIGKILL)
	}
	if s.ports != nil {
		s.ports.release()
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
