package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/admin"
	"github.com/stream-arrow/twgd/pipeline"
)

// commands returns the socket's commands.
func (n *Node) commands() []admin.Command {
	return append(n.part.commands(), []admin.Command{
		{Name: "windows", Reads: true, Handle: n.clusterBacklog},
		{Name: "recover", Handle: func(ctx context.Context, args json.RawMessage, progress func(any)) (any, error) {
			var r pipeline.ReplayRequest
			s, err := n.request(args, &r, &r.Stream)
			if err != nil {
				return nil, err
			}
			if c := streamNamed(n.applied().Streams, s.Name()); c != nil {
				r.Sink = c.SinkID(r.Sink)
			}
			out, err := s.Replay(ctx, r, func(step pipeline.ReplayProgress) { progress(step) })
			return out, requestExit(err)
		}},
		{Name: "resume", Handle: func(ctx context.Context, args json.RawMessage, _ func(any)) (any, error) {
			var r pipeline.ResumeRequest
			s, err := n.request(args, &r, &r.Stream)
			if err != nil {
				return nil, err
			}
			out, err := s.Resume(ctx, r)
			return out, requestExit(err)
		}},
		{Name: ListenersCommand, Reads: true, Handle: n.listeners},
		{Name: FilesCommand, Handle: n.allFiles},
		{Name: SilencesCommand, Reads: true, Handle: n.handleSilences},
		{Name: StreamCommand, Handle: n.relayAction},
		{Name: "reload", Handle: func(context.Context, json.RawMessage, func(any)) (any, error) {
			result, err := n.Reload(n.options.Load)
			if err != nil {
				return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
			}
			return result, nil
		}},
		{Name: ReloadAllCommand, Handle: n.reloadAll},
		{Name: "stop", Handle: n.handleStop},
	}...)
}

// request decodes the arguments of a command, and returns the stream that they name. The name may
// be empty if there is only one stream.
func (n *Node) request(args json.RawMessage, into any, name *string) (*pipeline.Stream, error) {
	if err := json.Unmarshal(args, into); err != nil {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
	}
	if c := streamNamed(n.applied().Streams, *name); c != nil {
		*name = c.Name
	}
	all := n.streams.all()
	names := make([]string, len(all))
	for i, s := range all {
		names[i] = s.Name()
	}
	i := slices.Index(names, *name)
	if *name == "" && len(names) == 1 {
		i = 0
	}
	if i < 0 {
		return nil, &admin.Error{Exit: admin.ExitUsage, Text: fmt.Sprintf("the node runs no stream %q; it runs %q", *name, names)}
	}
	return all[i], nil
}

// requestExit returns the exit code of a refused request with its error.
func requestExit(err error) error {
	var refused *pipeline.RequestError
	if !errors.As(err, &refused) {
		return err
	}
	if refused.Unsafe {
		return &admin.Error{Exit: admin.ExitRefused, Text: refused.Text}
	}
	return &admin.Error{Exit: admin.ExitUsage, Text: refused.Text}
}

// departure is the outcome of stopping the streams and leaving the cluster. err is set before done is closed.
type departure struct {
	done chan struct{}
	err  error
}

func (n *Node) handleStop(ctx context.Context, args json.RawMessage, _ func(any)) (any, error) {
	var a StopArgs
	if len(args) > 0 {
		if err := json.Unmarshal(args, &a); err != nil {
			return nil, &admin.Error{Exit: admin.ExitUsage, Text: err.Error()}
		}
	}
	n.end()
	if !a.Wait {
		return struct{}{}, nil
	}
	select {
	case <-n.departure.done:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if err := n.departure.err; err != nil {
		return nil, &admin.Error{Exit: exit.Failed, Text: "the node has stopped with an error: " + err.Error()}
	}
	return struct{}{}, nil
}
