//go:build e2e

// Package mysql tests that replicas equal a real MySQL database that Debezium captures.
package mysql

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

var seed = flag.Uint64("seed", 0, "seed of the series of changes; 0 chooses one")

// patience limits a wait for something that must happen.
const patience = 3 * time.Minute

// All tests share these servers, and run one at a time, because one deletes the binlog. Call [needServers] first.
var (
	suite    *harness.Suite
	server   *servers.MySQLServer
	registry *servers.RegistryServer
	catalog  *servers.IcebergServer

	closers []func() error
)

// worker belongs to the current test. A standalone worker can hang while it stops a connector, so tests kill it instead.
var worker *servers.ConnectWorker

func TestMain(m *testing.M) {
	code := harness.Main(m, &suite)
	var err error
	for _, closeServer := range closers {
		err = errors.Join(err, closeServer())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "stop the servers:", err)
		code = 1
	}
	os.Exit(code)
}

var startServers = sync.OnceValue(func() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute) // the first run downloads them
	defer cancel()
	if server, err = servers.MySQL(ctx); err != nil {
		return err
	}
	closers = append(closers, server.Close)
	if registry, err = servers.Registry(ctx); err != nil {
		return err
	}
	closers = append(closers, registry.Close)
	if catalog, err = servers.Iceberg(ctx, servers.IcebergOptions{}); err != nil {
		return err
	}
	closers = append(closers, catalog.Close)
	grants, err := manualBlock("sql")
	if err != nil {
		return err
	}
	_, err = server.Query(ctx, grants+"CREATE DATABASE uncaptured; CREATE TABLE uncaptured.ticks (id SERIAL)")
	return err
})

func needServers(t *testing.T) {
	t.Helper()
	suite.NeedsOurOwn(t, servers.EnvBrokers) // topics have fixed names
	harness.Must(t, startServers())
	var err error
	worker, err = servers.ConnectMySQL(t.Context(), suite.Kafka.Brokers())
	harness.Must(t, err)
	t.Cleanup(func() { harness.Must(t, worker.Close()) })
}

// query runs statements in MySQL, and returns the rows of their results.
func query(t *testing.T, format string, args ...any) []string {
	t.Helper()
	statements := fmt.Sprintf(format, args...)
	rows, err := server.Query(t.Context(), statements)
	if err != nil {
		t.Fatalf("%v\n%s", err, statements)
	}
	return rows
}
