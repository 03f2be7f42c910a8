//go:build e2e

// Package takeover tests that twgd continues where a real Kafka Connect connector has stopped.
package takeover

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// patience limits a wait for something that must happen.
const patience = 2 * time.Minute

// All tests share these servers. Call [needConnect] before using worker or catalog.
var (
	suite   *harness.Suite
	worker  *servers.ConnectWorker
	catalog *servers.IcebergServer
)

func TestMain(m *testing.M) {
	code := harness.Main(m, &suite)
	var err error
	if worker != nil {
		err = worker.Close()
	}
	if catalog != nil {
		err = errors.Join(err, catalog.Close())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "stop Kafka Connect and the catalog:", err)
		code = 1
	}
	os.Exit(code)
}

var startConnect = sync.OnceValue(func() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute) // the first run downloads the jars
	defer cancel()
	catalog, err = servers.Iceberg(ctx, servers.IcebergOptions{})
	if err != nil {
		return err
	}
	worker, err = servers.Connect(ctx, suite.Kafka.Brokers())
	return err
})

// needConnect starts the worker and the catalog on first use.
func needConnect(t *testing.T) {
	t.Helper()
	suite.NeedsOurOwn(t, servers.EnvBrokers, servers.EnvPG) // topics and groups have fixed names
	harness.Must(t, startConnect())
}
