package format1

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/migrate"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/parquet"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// maxMissing limits the ranges of missing files in one sink state, which every commit of a log repeats.
const maxMissing = 1000

// cut reserves the offsets [First, Next) for one file or, if Cell is not 0, for one file per Cell offsets.
type cut struct {
	Version int   `json:"version"`
	First   int64 `json:"first"`
	Next    int64 `json:"next"`
	Cell    int64 `json:"cell"`
}

// missing returns the ranges of the cut's files that are not entirely within written.
func (c cut) missing(written record.SpanSet) []record.Span {
	whole := record.Span{From: c.First, To: c.Next}
	var files record.SpanSet
	for _, m := range written.Missing(whole) {
		if c.Cell == 0 {
			return []record.Span{whole}
		}
		lastCell := (m.To - 1) - (m.To-1)%c.Cell
		files.Add(record.Span{From: max(m.From-m.From%c.Cell, c.First), To: lastCell + min(c.Cell, c.Next-lastCell)})
	}
	return files.Spans()
}

// fileState builds the state of a file sink, as docs/internals/formats/files.md describes it, from its cuts.
type fileState struct {
	reserved record.Span
	written  record.SpanSet
	missing  []string
}

// add takes the next cut.
func (f *fileState) add(c cut) error {
	if c.Version != 1 || c.First != f.reserved.To || c.Next <= c.First || c.Cell < 0 {
		return corrupt("the cut [%d, %d) is invalid or does not follow offset %d", c.First, c.Next, f.reserved.To)
	}
	f.reserved.To = c.Next
	for _, span := range c.missing(f.written) {
		text := string(span.AppendText(nil))
		if c.Cell > 0 {
			text += fmt.Sprint("/", c.Cell)
		}
		f.missing = append(f.missing, text)
	}
	if len(f.missing) > maxMissing {
		return fmt.Errorf("more than %d files of the sink are missing; check its location, or let the old release write them first", maxMissing)
	}
	return nil
}

func (f *fileState) String() string {
	return strings.Join(append([]string{string(f.reserved.AppendText(nil))}, f.missing...), " ")
}

func (s *stream) cutsDir() string { return s.dir + "_cuts/" }

// fileStates calls f with the state of each file sink for each partition. That includes sinks that are
// not configured, since they may be added again.
func (s *stream) fileStates(ctx context.Context, f func(p record.Partition, sink string, state *fileState) error) error {
	names, err := s.bucket.Dirs(ctx, s.cutsDir())
	if err != nil {
		return err
	}
	for _, name := range names {
		for _, c := range s.chains {
			state, err := s.fileState(ctx, c, name)
			if err == nil && state != nil {
				err = f(c.partition, name, state)
			}
			if err != nil {
				return fmt.Errorf("sink %s, %v: %w", name, c.partition, err)
			}
		}
	}
	return nil
}

// fileState returns nil if the sink has no cuts of the chain.
func (s *stream) fileState(ctx context.Context, c *chain, sink string) (*fileState, error) {
	dir := s.cutsDir() + sink + "/" + c.partition.Path() + "/"
	if first, err := s.bucket.List(ctx, dir, "", 1); err != nil || len(first) == 0 {
		return nil, err
	}
	written, err := s.writtenFiles(ctx, c.partition, sink)
	if err == nil {
		err = s.addEmptyFiles(ctx, dir+"_empty/", &written)
	}
	if err != nil {
		return nil, err
	}
	state := &fileState{reserved: record.Span{From: c.genesis.First, To: c.genesis.First}, written: written}
	isCut := func(key string) bool {
		_, err := objstore.ParseNumber(strings.TrimPrefix(key, dir))
		return err == nil
	}
	return state, readEach(ctx, s.bucket, dir, isCut, func(key string, body []byte) error {
		var one cut
		if err := json.Unmarshal(body, &one); err != nil {
			return corrupt("%s: %v", key, err)
		}
		if err := state.add(one); err != nil {
			return fmt.Errorf("%s: %w", key, err)
		}
		return nil
	})
}

// addEmptyFiles adds the ranges that have no file because they have no rows.
func (s *stream) addEmptyFiles(ctx context.Context, dir string, written *record.SpanSet) error {
	return eachPage(ctx, s.bucket, dir, "", func(page []objstore.Entry) (bool, error) {
		for _, e := range page {
			first, next, _ := strings.Cut(strings.TrimSuffix(path.Base(e.Key), ".empty"), "-")
			from, err1 := objstore.ParseNumber(first)
			to, err2 := objstore.ParseNumber(next)
			if err1 != nil || err2 != nil {
				return false, corrupt("%s does not name a range of offsets", e.Key)
			}
			written.Add(record.Span{From: from, To: to})
		}
		return true, nil
	})
}

// writtenFiles returns the offsets that a sink has files for.
func (s *stream) writtenFiles(ctx context.Context, p record.Partition, name string) (_ record.SpanSet, err error) {
	var config *parquet.Config
	if i := slices.Index(s.config.SinkNames(), name); i >= 0 {
		config, _ = s.config.Sinks[i].Options.(*parquet.Config)
	}
	if config == nil {
		return s.notedCoverage(ctx, p, name)
	}
	if err := pipeline.MustExist(config.To, "its directory"); err != nil {
		return record.SpanSet{}, err
	}
	sink, err := config.New(ctx, sinks.Deps{Stream: s.config.Name, Name: name, ReadOnly: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		return record.SpanSet{}, err
	}
	defer func() { err = errors.Join(err, sink.Close()) }()
	return sink.Coverage(ctx, p)
}

func (s *stream) coverageDir() string { return s.dir + "_coverage/" }

// notedCoverage returns the coverage that nodes have noted for a sink. It may lag, which is safe: a node
// looks for a file by its name before it writes it.
func (s *stream) notedCoverage(ctx context.Context, p record.Partition, sink string) (set record.SpanSet, err error) {
	err = readEach(ctx, s.bucket, s.coverageDir()+sink+"/", anyKey, func(_ string, body []byte) error {
		var note struct {
			Partitions []struct {
				Topic                 string
				TopicID               string `json:"topic_id"`
				Partition, Generation int32
				Spans                 []struct{ From, To int64 }
			}
		}
		if json.Unmarshal(body, &note) != nil {
			return nil
		}
		for _, n := range note.Partitions {
			if n.Topic == p.Topic && n.TopicID == hex.EncodeToString(p.TopicID[:]) && n.Partition == p.Number && n.Generation == p.Generation {
				for _, span := range n.Spans {
					set.Add(record.Span{From: span.From, To: span.To})
				}
			}
		}
		return nil
	})
	return set, err
}

// convertCuts stores the state of each file sink, and reads it back.
func (s *stream) convertCuts(ctx context.Context, store *raw.Store) error {
	return s.fileStates(ctx, func(p record.Partition, sink string, state *fileState) error {
		want := state.String()
		ours, err := store.SetSinkState(ctx, p, sink, 0, func(old string) (string, bool) {
			first, _, _ := strings.Cut(old, " ")
			reserved, _ := record.ParseSpan(first)
			return want, reserved.To <= state.reserved.To // a reservation is never taken back
		})
		if err != nil {
			return err
		}
		got, err := store.SinkState(ctx, p, sink)
		if err == nil && (!ours || got != want) {
			err = migrate.Refuse("another process has changed its state; stop all nodes and other migrations")
		}
		return err
	})
}
