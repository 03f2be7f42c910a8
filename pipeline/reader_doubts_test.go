package pipeline

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/sinks"
)

// replicaOptions configure a database sink that is never opened.
type replicaOptions struct {
	sinks.Config
	failure error // of New
}

func (o replicaOptions) Target(string) string { return "" }

func (o replicaOptions) Typed() bool { return false }

func (o replicaOptions) New(context.Context, sinks.Deps) (sinks.Sink, error) {
	return unopenedDatabase{}, o.failure
}

type unopenedDatabase struct {
	sinks.Sink
	sinks.TableRewriter
}

func (unopenedDatabase) Close() error { return nil }

func TestAReplicaThatCannotBeCheckedForTruncationGetsANote(t *testing.T) {
	bucket := storetest.NewFaultBucket()
	bucket.Fault(func(storetest.Call) storetest.Fault { return storetest.Refuse })
	for want, failure := range map[string]error{
		"sink db was not checked for truncated tables: it could not be opened: no driver":                                                               errors.New("no driver"),
		"sink db was not checked for truncated tables: a table could not be inspected: read orders/_audit/sinks/db.json: " + storetest.ErrFault.Error(): nil,
	} {
		cfg := &Config{Name: "orders", Sinks: []SinkConfig{{Name: "db"}}}
		cfg.Sinks[0].Options = replicaOptions{failure: failure}
		doubts, notes := (&RawReader{Config: cfg, Bucket: bucket}).doubtReplica(t.Context(), 0)
		if len(doubts) > 0 || !slices.Equal(notes, []string{want}) {
			t.Errorf("got the doubts %v and the notes %q, want %q", doubts, notes, want)
		}
	}
}
