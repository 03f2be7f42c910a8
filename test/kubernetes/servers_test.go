//go:build e2e

package kubernetes

import (
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

const (
	gateway    = "10.88.0.1" // this process's address in the pods' network
	partitions = 6
)

// backends are the servers that the pods read and write.
type backends struct {
	kafka  *servers.KafkaServer
	pg     *servers.PostgresServer
	s3     *servers.S3Server
	bucket string
}

func startBackends(t *testing.T) (b backends) {
	ctx := t.Context()
	started := func(server io.Closer, err error) {
		harness.Must(t, err)
		t.Cleanup(func() { harness.Must(t, server.Close()) })
	}
	var err error
	b.kafka, err = servers.Kafka(ctx, servers.KafkaOptions{SASLHost: gateway})
	started(b.kafka, err)
	relay(t, b.kafka.SASLBrokers()[0])
	_, err = b.kafka.CreateTopic(ctx, "orders", partitions, nil)
	harness.Must(t, err)

	b.s3, err = servers.S3(ctx)
	started(b.s3, err)
	relay(t, b.s3.Endpoint())
	b.bucket, err = b.s3.NewBucket(ctx)
	harness.Must(t, err)

	b.pg, err = servers.Postgres(ctx, servers.PostgresOptions{Settings: map[string]string{"wal_level": "logical", "listen_addresses": "127.0.0.1," + gateway}})
	started(b.pg, err)
	rules := "host all postgres 127.0.0.1/32 trust\nhost all twgd samenet scram-sha-256\n"
	harness.Must(t, os.WriteFile(harness.Query[string](t, b.pg.DSN(), "show hba_file")[0], []byte(rules), 0o600))
	harness.Exec(t, b.pg.DSN(), `select pg_reload_conf(); create user twgd superuser password 'first';
		create table customers (id bigint primary key, email text)`)
	return b
}

// relay makes a server on the loopback interface reachable at the same port of the gateway.
func relay(t *testing.T, address string) {
	port := address[strings.LastIndex(address, ":"):]
	listener, err := net.Listen("tcp", gateway+port)
	harness.Must(t, err)
	t.Cleanup(func() { listener.Close() })
	pipe := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // either side may disconnect
		to.Close()
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", "127.0.0.1"+port)
			if err != nil {
				client.Close()
				continue
			}
			go pipe(client, server)
			go pipe(server, client)
		}
	}()
}

func fromPods(address string) string { return strings.Replace(address, "127.0.0.1", gateway, 1) }

func (b backends) dsn(password string) string {
	return "postgres://twgd:" + password + "@" + fromPods(b.pg.Addr()) + "/postgres"
}

// writeValues fills in testdata/values.yaml and returns the path of the result.
func (b backends) writeValues(t *testing.T) string {
	bucket := func(prefix string) string { return fromPods(b.s3.URL(b.bucket, prefix)) }
	values, err := template.New("values.yaml").Funcs(template.FuncMap{"bucket": bucket}).ParseFiles("testdata/values.yaml")
	harness.Must(t, err)
	file, err := os.Create(filepath.Join(t.TempDir(), "values.yaml"))
	harness.Must(t, err)
	defer file.Close()
	harness.Must(t, values.Execute(file, map[string]any{
		"Env": b.s3.Env(), "Broker": b.kafka.SASLBrokers()[0], "User": servers.KafkaUser, "Password": servers.KafkaPassword}))
	return file.Name()
}
