//go:build linux && e2e

package chaos

import (
	"errors"
	"io"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// bed is the servers of a run. Nodes reach them through fault proxies, except Pulsar, whose lookups name
// its own address. Producers and the checker connect directly.
type bed struct {
	kafka    *servers.KafkaServer
	postgres *servers.PostgresServer
	s3       *servers.S3Server
	iceberg  *servers.IcebergServer
	pulsar   *servers.PulsarServer

	store    *servers.S3Faults
	database *servers.TCPFaults
	catalog  *servers.TCPFaults // in front of gateway
	gateway  *servers.CatalogGateway

	objects   *s3.Client
	endpoint  string // of the bucket, for the nodes
	bucket    string
	dsn       string // of the sinks' database
	sourceDSN string // of the Postgres source's
}

func newBed(t *testing.T) *bed {
	b, ctx := &bed{}, t.Context()
	var errs [4]error
	var starting sync.WaitGroup
	starting.Go(func() {
		b.kafka, errs[0] = servers.Kafka(ctx, servers.KafkaOptions{Heap: "256m", Faults: true})
		closeLater(t, b.kafka, errs[0])
	})
	starting.Go(func() {
		// The machine does not crash, so the server loses nothing without fsync.
		b.postgres, errs[1] = servers.Postgres(ctx, servers.PostgresOptions{Settings: map[string]string{"fsync": "off", "max_connections": "300", "wal_level": "logical"}})
		closeLater(t, b.postgres, errs[1])
	})
	starting.Go(func() {
		b.s3, errs[2] = servers.S3(ctx)
		if closeLater(t, b.s3, errs[2]); errs[2] == nil {
			b.iceberg, errs[2] = servers.Iceberg(ctx, servers.IcebergOptions{S3: b.s3})
			closeLater(t, b.iceberg, errs[2])
		}
	})
	starting.Go(func() {
		if b.pulsar, errs[3] = deduplicatingPulsar(ctx); b.pulsar != nil {
			closeLater(t, b.pulsar, nil)
		}
	})
	starting.Wait()
	harness.Must(t, errors.Join(errs[:]...))
	if b.kafka.PID() == 0 || b.postgres.PID() == 0 {
		t.Fatalf("the soak disrupts its servers, so it cannot use yours: unset %s and %s", servers.EnvBrokers, servers.EnvPG)
	}
	for name, value := range b.s3.Env() {
		t.Setenv(name, value)
	}
	b.objects = b.s3.Client()
	var err error
	b.bucket, err = b.s3.NewBucket(ctx)
	harness.Must(t, err)
	b.dsn, err = b.postgres.NewDatabase(ctx)
	harness.Must(t, err)
	b.sourceDSN, err = b.postgres.NewDatabase(ctx)
	harness.Must(t, err)
	b.startProxies(t)
	return b
}

func (b *bed) startProxies(t *testing.T) {
	var err error
	b.store, err = servers.NewS3Faults(b.s3)
	harness.Must(t, err)
	closeLater(t, b.store, nil)
	b.store.SetLatency(*latencyFlag)
	b.endpoint = b.store.Endpoint()
	b.database, err = servers.NewTCPFaults(b.postgres.Addr())
	harness.Must(t, err)
	closeLater(t, b.database, nil)
	b.gateway = servers.NewCatalogGateway(b.iceberg.URL)
	t.Cleanup(b.gateway.Close)
	b.catalog, err = servers.NewTCPFaults(address(b.gateway.URL))
	harness.Must(t, err)
	closeLater(t, b.catalog, nil)
}

// closeLater closes a server when the test ends, unless it has failed to start.
func closeLater(t *testing.T, server io.Closer, startErr error) {
	if startErr == nil {
		t.Cleanup(func() { harness.Must(t, server.Close()) })
	}
}

// proxies returns the addresses that the nodes connect to, except Pulsar's.
func (b *bed) proxies() []string {
	return append(b.kafka.FaultyBrokers(), address(b.endpoint), b.database.Addr(), b.catalog.Addr())
}

func (b *bed) pulsarAddress() string { return strings.TrimPrefix(b.pulsar.URL, "pulsar://") }

// viaProxy returns the nodes' DSN for a database.
func (b *bed) viaProxy(t *testing.T, dsn string) string {
	dsn, err := servers.Via(dsn, b.database.Addr())
	harness.Must(t, err)
	return dsn
}

// location returns the nodes' URL for a folder of the bucket.
func (b *bed) location(folder string) string { return b.locationAt(b.endpoint, folder) }

func (b *bed) locationAt(endpoint, folder string) string {
	return "s3://" + b.bucket + "/" + folder + "?region=us-east-1&" + storage(endpoint)
}

// storage returns the settings that send a sink's files to an endpoint.
func storage(endpoint string) string {
	return url.Values{"endpoint": {endpoint}, "use_path_style": {"true"}}.Encode()
}

func address(httpURL string) string { return strings.TrimPrefix(httpURL, "http://") }
