package pulsar

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"sync"
	"time"

	apache "github.com/apache/pulsar-client-go/pulsar"
	"github.com/apache/pulsar-client-go/pulsar/backoff"
	"github.com/apache/pulsar-client-go/pulsar/crypto"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/stream-arrow/twgd/sources/pulsar/internal/control"
)

// closeWithin bounds the wait for Apache's client, whose calls cannot be canceled and block for up
// to control.Timeout while a broker is unreachable.
const closeWithin = 2 * time.Second

// client is Apache's client, shared by all partitions. It is safe for concurrent use.
type client struct {
	url    string
	dialer *control.Dialer
	log    *slog.Logger
	feeds  feedRegistry
	busy   sync.WaitGroup // readers that are being opened or closed

	mu     sync.Mutex
	apache apache.Client // nil until it is needed
}

func (c *client) get() (apache.Client, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.apache != nil {
		return c.apache, nil
	}
	options := apache.ClientOptions{URL: c.url, ConnectionTimeout: control.Timeout, OperationTimeout: control.Timeout,
		Logger: clientLog{log: c.log, feeds: &c.feeds}, MetricsRegisterer: prometheus.NewRegistry(), MetricsCardinality: apache.MetricsCardinalityNone}
	var err error
	if c.dialer.TLS != nil {
		if options.TLSConfig, err = c.dialer.TLS(); err != nil {
			return nil, err
		}
		options.TLSConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate() }
	}
	switch c.dialer.Method {
	case "token":
		options.Authentication = apache.NewAuthenticationTokenFromSupplier(c.dialer.Token)
	case "tls":
		options.Authentication = apache.NewAuthenticationFromTLSCertSupplier(c.certificate)
	}
	c.apache, err = apache.NewClient(options)
	return c.apache, err
}

// certificate rereads the client certificate, which may have been renewed.
func (c *client) certificate() (*tls.Certificate, error) {
	config, err := c.dialer.TLS()
	if err != nil || len(config.Certificates) == 0 {
		return new(tls.Certificate), err
	}
	return &config.Certificates[0], nil
}

// open starts a feed at the entry s.Start.
func (c *client) open(ctx context.Context, s control.Subscription, prefetch int) (*feed, error) {
	shared, err := c.get()
	if err != nil {
		return nil, err
	}
	f := &feed{name: s.Name, last: control.Earliest}
	f.life, f.end = context.WithCancelCause(context.Background())
	options := apache.ReaderOptions{Topic: s.Topic, Name: s.Consumer, SubscriptionName: s.Name, ReceiverQueueSize: prefetch,
		StartMessageID: apache.NewMessageID(s.Start.Ledger, s.Start.Number, -1, 0), StartMessageIDInclusive: true, ReadCompacted: s.Compacted,
		ExpireTimeOfIncompleteChunk: chunkTimeout,
		// Otherwise the client skips encrypted messages.
		Decryption: &apache.MessageDecryptionInfo{ConsumerCryptoFailureAction: crypto.ConsumerCryptoFailureActionConsume},
		// The client calls this before it reconnects. It would then resume after the rest of the
		// batch that it is delivering, so the feed ends and the next one starts at raw's cursor.
		BackoffPolicyFunc: func() backoff.Policy {
			f.end(errors.New("the broker closed the connection or moved the topic"))
			return backoff.NewDefaultBackoff()
		}}
	opened := make(chan error, 1)
	c.feeds.add(f)
	c.busy.Go(func() {
		defer c.feeds.remove(f)
		reader, err := shared.CreateReader(options)
		f.reader = reader
		opened <- err
		if err == nil {
			<-f.life.Done()
			reader.Close()
		}
	})
	select {
	case err = <-opened:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// close is called after all feeds are closed.
func (c *client) close() {
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		c.busy.Wait()
		if c.apache != nil {
			c.apache.Close()
		}
	}()
	select {
	case <-closed:
	case <-time.After(closeWithin):
	}
}
