package servers

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

const mongoDBVersion = "8.3.7"

//go:embed mongodb.java
var mongoDBClient []byte

// MongoDBServer is a replica set with one member.
type MongoDBServer struct {
	dir, lib string
	ports    *ports
	process  *process
}

// MongoDB starts a server, and returns once it takes writes. Close it.
func MongoDB(ctx context.Context) (_ *MongoDBServer, err error) {
	env, err := installed(ctx, "mongodb-"+mongoDBVersion, func(ctx context.Context, dir string) error {
		micromamba, err := need("MongoDB", "micromamba", "see https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html")
		if err != nil {
			return err
		}
		return runTool(ctx, nil, micromamba, "create", "--yes", "--quiet", "--prefix", filepath.Join(dir, "env"), "--override-channels", "--channel", "conda-forge",
			"mongodb="+mongoDBVersion)
	})
	if err != nil {
		return nil, err
	}
	s := &MongoDBServer{}
	if s.lib, err = installFullDebezium(ctx); err != nil {
		return nil, err
	}
	if s.dir, err = os.MkdirTemp("", "twgd-mongodb-"); err != nil {
		return nil, err
	}
	if err := s.start(ctx, filepath.Join(env, "env", "bin", "mongod")); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *MongoDBServer) start(ctx context.Context, program string) (err error) {
	if s.ports, err = reservePorts(1); err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.dir, "Commands.java"), mongoDBClient, 0o600); err != nil {
		return err
	}
	s.process = &process{name: "MongoDB", death: syscall.SIGKILL, log: filepath.Join(s.dir, "mongod.log"), limit: 2 * time.Minute,
		command: func() *exec.Cmd {
			return exec.Command(program, "--port", strconv.Itoa(s.ports.numbers[0]), "--bind_ip", "127.0.0.1", "--nounixsocket",
				"--dbpath", s.dir, "--replSet", "rs", "--oplogSize", "16", "--wiredTigerCacheSizeGB", "0.25")
		},
		ready: func(ctx context.Context) error {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", s.address())
			if err != nil {
				return err
			}
			return c.Close()
		}}
	if err := s.process.start(ctx); err != nil {
		return err
	}
	return s.Run(ctx, "admin", fmt.Sprintf(`{replSetInitiate: {_id: "rs", members: [{_id: 0, host: %q}]}}`, s.address()))
}

func (s *MongoDBServer) address() string { return loopback(s.ports.numbers[0]) }

// Run runs database commands, which are written in Extended JSON, with MongoDB's Java driver.
func (s *MongoDBServer) Run(ctx context.Context, database string, commands ...string) error {
	return runTool(ctx, nil, "java", append([]string{"-XX:TieredStopAtLevel=1", "-cp", s.lib + "/*", filepath.Join(s.dir, "Commands.java"), s.address(), database}, commands...)...)
}

// Debezium is like the function of that name, but returns before the connector has begun its snapshot.
func (s *MongoDBServer) Debezium(ctx context.Context, brokers []string, prefix string, settings ...string) (*DebeziumServer, error) {
	own := []string{"connector.class=io.debezium.connector.mongodb.MongoDbConnector", "mongodb.connection.string=mongodb://" + s.address() + "/?replicaSet=rs"}
	return capture(ctx, s.lib, brokers, prefix, append(own, settings...), func(context.Context) error { return nil })
}

// Close ends the server and removes its files.
func (s *MongoDBServer) Close() (err error) {
	if s.process != nil {
		err = s.process.stop(syscall.SIGKILL)
	}
	if s.ports != nil {
		s.ports.release()
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}
