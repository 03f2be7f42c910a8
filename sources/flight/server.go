package flight

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/arrowipc"
	"github.com/stream-arrow/twgd/sources/internal/push"
)

const (
	// windowBytes is what a peer may send ahead on one call. gRPC would let it grow to 16 MiB.
	windowBytes = 1 << 20
	// envelopeBytes is allowed in a message beyond max_batch, for its metadata.
	envelopeBytes = 64 << 10
	stopWithin    = time.Second
)

// server implements push.Server.
type server struct {
	config   *Config
	inbox    *push.Inbox
	schemas  *arrowipc.Schemas
	refusals *push.Refusals
	uploads  chan struct{} // one element for each call in progress
	grpc     *grpc.Server
}

func newServer(c *Config, deps sources.Deps, inbox *push.Inbox, config *tls.Config) *server {
	options := []grpc.ServerOption{
		grpc.MaxRecvMsgSize(int(c.MaxBatch) + envelopeBytes), grpc.MaxHeaderListSize(32 << 10),
		grpc.StaticStreamWindowSize(windowBytes), grpc.StaticConnWindowSize(windowBytes),
		grpc.MaxConcurrentStreams(uint32(c.MaxUploads) + 1), grpc.ConnectionTimeout(10 * time.Second), grpc.WaitForHandlers(true),
		// A client that has vanished must not keep its place among the uploads.
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: 5 * time.Minute, Time: 30 * time.Second, Timeout: 30 * time.Second}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 5 * time.Second, PermitWithoutStream: true}),
	}
	if config != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(config)))
	}
	s := &server{config: c, inbox: inbox, schemas: arrowipc.NewSchemas(deps), refusals: push.NewRefusals(deps), uploads: make(chan struct{}, c.MaxUploads)}
	s.grpc = grpc.NewServer(append(options, grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		return s.answer(stream, status.Error(codes.Unimplemented, "unsupported method; send records with DoPut"))
	}))...)
	s.grpc.RegisterService(&grpc.ServiceDesc{ServiceName: "arrow.flight.protocol.FlightService", Streams: []grpc.StreamDesc{{
		StreamName: "DoPut", ClientStreams: true, ServerStreams: true,
		Handler: func(_ any, stream grpc.ServerStream) error { return s.answer(stream, s.doPut(stream)) },
	}}}, nil)
	return s
}

func (s *server) Serve(l net.Listener) error { return s.grpc.Serve(l) }

func (s *server) Stop() {
	force := time.AfterFunc(stopWithin, s.grpc.Stop)
	defer force.Stop()
	s.grpc.GracefulStop()
}

func (s *server) doPut(stream grpc.ServerStream) error {
	authorization := append(metadata.ValueFromIncomingContext(stream.Context(), "authorization"), "")
	if !push.Authorized(authorization[0], string(s.config.Token)) {
		return status.Error(codes.Unauthenticated, "missing or wrong token; send the header authorization: Bearer TOKEN")
	}
	select {
	case s.uploads <- struct{}{}:
		defer func() { <-s.uploads }()
	default:
		return status.Errorf(codes.Unavailable, "%d uploads are in progress; retry later, or raise max_uploads", cap(s.uploads))
	}
	decoder := arrowipc.NewStream(arrowipc.Options{Limit: int64(s.config.MaxBatch), Key: s.config.Key, Schemas: s.schemas})
	return (&upload{stream: stream, inbox: s.inbox, decoder: decoder}).run()
}

// answer returns the status of a call, and notes a refusal. A client's own cancellation is none.
func (s *server) answer(stream grpc.ServerStream, err error) error {
	err = statusOf(err)
	if code := status.Code(err); code != codes.OK && code != codes.Canceled {
		client, _ := peer.FromContext(stream.Context())
		s.refusals.Add(code.String(), client.Addr.String(), err)
	}
	return err
}

// statusOf uses Unavailable for everything that a client should retry.
func statusOf(err error) error {
	if _, ok := status.FromError(err); ok {
		return err
	}
	code := codes.InvalidArgument
	switch {
	case errors.Is(err, push.ErrTooLarge), errors.Is(err, arrowipc.ErrTooLarge):
		code = codes.ResourceExhausted
	case errors.Is(err, push.ErrReused):
		code = codes.AlreadyExists
	case errors.Is(err, push.ErrUnknown), errors.Is(err, push.ErrStopping), errors.Is(err, push.ErrFull), errors.Is(err, arrowipc.ErrSchemaStore):
		code = codes.Unavailable
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		code = status.FromContextError(err).Code()
	}
	return status.Error(code, err.Error())
}
