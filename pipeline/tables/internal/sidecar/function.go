package sidecar

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/flight"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
	"github.com/stream-arrow/twgd/sinks"
)

// Limits of a call, in bytes. A request stays below gRPC's usual limit of 4 MiB, unless one row is larger.
const (
	maxRequest = 2 << 20
	maxAnswer  = sql.MaxMemory
)

// Function implements sql.Caller.
type Function struct {
	dialer
	path string
}

// New returns the function at a descriptor path. It does no I/O.
func New(c Config, path string) *Function {
	c.MaxRows = max(c.MaxRows, 1)
	return &Function{dialer{config: c}, path}
}

// Call implements sql.Caller.
func (f *Function) Call(ctx context.Context, args *column.Batch, to *column.Column) (map[int]string, error) {
	a := &answer{to: to, failed: map[int]string{}}
	for to.Rows() < args.Rows() {
		request := encode(args, to.Rows(), f.config.MaxRows)
		a.expected += int(request.NumRows())
		if err := f.exchange(ctx, request, a); err != nil {
			return nil, err
		}
	}
	return a.failed, nil
}

func (f *Function) exchange(parent context.Context, request arrow.RecordBatch, a *answer) error {
	conn, err := f.get()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(parent, time.Duration(f.config.Timeout))
	defer cancel()
	if f.config.Token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+string(f.config.Token))
	}
	in := &receiver{}
	if in.stream, in.err = flight.NewClientFromConn(conn, nil).DoExchange(ctx); in.err == nil {
		sent := make(chan struct{})
		go func() { // a server may answer before it has read everything
			defer close(sent)
			f.send(in.stream, request)
		}()
		defer func() { cancel(); <-sent }()
		err = a.read(in, int(request.NumRows()))
	}
	switch {
	case parent.Err() != nil:
		return parent.Err()
	case in.err != nil && in.err != io.EOF:
		s := status.Convert(in.err)
		if deadline, _ := ctx.Deadline(); !time.Now().Before(deadline) { // the server may have ended the call first, with any code
			s = status.FromContextError(context.DeadlineExceeded)
		}
		return f.failed(conn, s)
	case err == nil || errors.Is(err, sql.ErrTooLarge):
		return err
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf("sidecar %s gave a wrong answer: %.400s", f.config.To, err.Error())}
}

// send ignores errors, since gRPC reports their cause to the receiver.
func (f *Function) send(stream flight.FlightService_DoExchangeClient, request arrow.RecordBatch) {
	w := flight.NewRecordWriter(stream, ipc.WithSchema(request.Schema()))
	w.SetFlightDescriptor(&flight.FlightDescriptor{Type: flight.DescriptorPATH, Path: []string{f.path}})
	_, _, _ = w.Write(request), w.Close(), stream.CloseSend()
}

// receiver keeps the status of a call, which Arrow's reader would only wrap or drop.
type receiver struct {
	stream flight.FlightService_DoExchangeClient
	err    error // io.EOF after a successful call
	bytes  int
}

func (r *receiver) Recv() (*flight.FlightData, error) {
	for r.err == nil {
		var data *flight.FlightData
		if data, r.err = r.stream.Recv(); r.err != nil || len(data.DataHeader) == 0 { // only metadata
			continue
		}
		if r.bytes += len(data.DataHeader) + len(data.DataBody); r.bytes > maxAnswer {
			return nil, sql.ErrTooLarge
		}
		return data, nil
	}
	return nil, r.err
}
