//go:build e2e

package compat

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// services are the servers that start slowly. The deployments of all releases use them in turn, and leave the
// queues empty. A recording needs its own, since it saves the whole bucket.
type services struct {
	s3      *servers.S3Server
	catalog *servers.IcebergServer
	rabbit  *servers.RabbitMQServer // nil before withBrokers, like artemis
	artemis *servers.ArtemisServer
}

func startServices(t *testing.T) *services {
	s3, err := servers.S3(t.Context())
	harness.Must(t, closeLater(t, s3, err))
	catalog, err := servers.Iceberg(t.Context(), servers.IcebergOptions{S3: s3})
	harness.Must(t, closeLater(t, catalog, err))
	return &services{s3: s3, catalog: catalog}
}

// withBrokers returns a copy of s that also has the message brokers.
func (s *services) withBrokers(t *testing.T) *services {
	all := *s
	concurrently(t, func(ctx context.Context) (err error) {
		all.rabbit, err = servers.RabbitMQ(ctx)
		return closeLater(t, all.rabbit, err)
	}, func(ctx context.Context) (err error) {
		all.artemis, err = servers.Artemis(ctx)
		return closeLater(t, all.artemis, err)
	})
	harness.Must(t, errors.Join(all.rabbit.Declare("rabbitmq"), all.artemis.Declare("amqp")))
	return &all
}

// closeLater closes a server after the test, unless err says that it has not started. It returns err.
func closeLater(t *testing.T, server io.Closer, err error) error {
	if err == nil {
		t.Cleanup(func() { harness.Must(t, server.Close()) })
	}
	return err
}

func concurrently(t *testing.T, steps ...func(context.Context) error) {
	t.Helper()
	var group sync.WaitGroup
	errs := make([]error, len(steps))
	for i, step := range steps {
		group.Go(func() { errs[i] = step(t.Context()) })
	}
	group.Wait()
	harness.Must(t, errors.Join(errs...))
}
