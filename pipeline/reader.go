package pipeline

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/audit"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/pipeline/internal/mirror"
	"github.com/stream-arrow/twgd/pipeline/internal/rebuild"
	"github.com/stream-arrow/twgd/pipeline/internal/relay"
	"github.com/stream-arrow/twgd/pipeline/internal/sourcestore"
	"github.com/stream-arrow/twgd/pipeline/internal/unresolved"
	"github.com/stream-arrow/twgd/pipeline/rejects"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// RawReader gives commands read access to the raw store of one stream. It takes no lock and writes
// nothing.
type RawReader struct {
	Config *Config
	Bucket objstore.Bucket
	Raw    *raw.Store

	rejectLog *rejects.Index // shared by all calls; nil unless OpenRaw has made the reader
}

// OpenRaw opens the raw store of a stream for reading.
func OpenRaw(ctx context.Context, s *Config) (*RawReader, error) {
	if err := MustExist(s.Raw.To, s.storeKey()+" store of stream "+s.Name); err != nil {
		return nil, err
	}
	bucket, err := objstore.Open(ctx, string(s.Raw.To), objstore.Options{})
	if err != nil {
		return nil, fmt.Errorf("opening the raw store of stream %s: %w", s.Name, err)
	}
	r, err := openCurrent(ctx, raw.Options{Bucket: bucket, Stream: s.Name, Codec: s.Raw.Compression, Shared: s.Raw.Shared, ReadOnly: true, Log: slog.Default()})
	if err != nil {
		return nil, errors.Join(err, bucket.Close())
	}
	if err := relay.CheckStore(ctx, bucket, s.Name, s.Sole(), false); err != nil {
		return nil, errors.Join(err, r.Close(), bucket.Close())
	}
	return &RawReader{Config: s, Bucket: bucket, Raw: r, rejectLog: rejects.NewIndex(bucket, s.Name)}, nil
}

// MustExist returns an error if a directory does not exist. Opening it would create it.
func MustExist(l config.Location, what string) error {
	u, err := url.Parse(string(l))
	if err != nil || u.Scheme != "file" {
		return err
	}
	if _, err := os.Stat(u.Path); err != nil {
		return fmt.Errorf("%s: %w; nothing was stored yet, or the disk is not mounted", what, err)
	}
	return nil
}

// Close closes raw and its bucket.
func (s *RawReader) Close() error { return errors.Join(s.Raw.Close(), s.Bucket.Close()) }

// auditedSource returns how an end-to-end audit reads the source again.
func (s *RawReader) auditedSource() audit.Source {
	out := audit.Source{Kind: s.Config.Source.Kind, Store: readOnlyStore{s.SourceStore()}, CheckCluster: s.checkCluster}
	out.Review, _ = s.Config.Source.Options.(sources.Reviewable)
	if source, ok := s.Config.Source.Options.(sources.Rereadable); ok {
		out.Read = s.forApply().Rereader(source, "twgd-audit").Read
	}
	return out
}

// checkCluster returns the error with which a node would refuse the source's servers.
func (s *RawReader) checkCluster(ctx context.Context) error {
	source, ok := s.Config.Source.Options.(sources.Clustered)
	if !ok {
		return nil
	}
	cluster, err := source.Cluster(ctx)
	if err != nil {
		return err
	}
	return mirror.Guard{Raw: s.Raw, Store: s.SourceStore()}.Check(ctx, cluster)
}

// readOnlyStore refuses changes to a source's state.
type readOnlyStore struct{ sources.Store }

func (readOnlyStore) Create(context.Context, string, []byte) error { return fs.ErrPermission }
func (readOnlyStore) Delete(context.Context, string) error         { return fs.ErrPermission }

// SourceStore returns the objects that the stream's source keeps beside raw.
func (s *RawReader) SourceStore() sources.Store { return sourcestore.New(s.Bucket, s.Config.Name) }

// Audit compares the source, raw and the sinks. The caller sets the switches in o; Audit fills in
// the rest.
func (s *RawReader) Audit(ctx context.Context, o audit.Options) (_ audit.Report, err error) {
	o.Stream, o.Raw, o.Bucket, o.Window, o.Broker = s.Config.Name, s.Raw, s.Bucket, int64(s.Config.Recovery.Window), s.Config.Source.Options
	o.Retains, o.RetainsFor = s.Config.Raw.Retains(), s.Config.Raw.shortestRetention()
	s.auditWithoutRaw(&o)
	o.Source = s.auditedSource()
	if decode := &s.Config.Decode; decode.Value.Given() {
		o.Decode = decode.Values(s.Bucket, s.Config.Name)
	}
	// A masked value may have been written to any column, so one mask hides all values.
	o.HideValues = o.HideValues || len(s.Config.Decode.Value.Mask)+len(s.Config.Decode.Key.Mask) > 0
	derived, err := s.Config.openTables(s.Bucket, s.Raw, true)
	if err != nil {
		return audit.Report{}, err
	}
	defer derived.Close()
	stored, _, err := s.Config.forApply().StoredFacts(ctx, s.Bucket, derived)
	if err != nil {
		return audit.Report{}, err
	}
	o.Replaced = map[string][]string{}
	o.Unfilled = map[string][]string{}
	for i := range s.Config.Sinks {
		c, k := &s.Config.Sinks[i], &stored.Sinks[i]
		o.Replaced[c.Name] = s.Config.flatReplacedLists(ctx, c, s.Raw)
		var table *audit.Table
		if tap := derived.Tap(c.Name); tap.Derives() {
			table = &audit.Table{Tap: tap, Values: s.Config.valuesFor(objstore.Overlay(s.Bucket), c), // it stores no columns
				MaxRecord: int64(c.MaxRecord)}
			o.Unfilled[c.Name] = stored.Unfilled(k)
		}
		sink, err := s.NewSink(ctx, i)
		if err != nil {
			return audit.Report{}, fmt.Errorf("sink %s: %w", c.Name, err)
		}
		defer sink.Close()
		pending := stored.EditOf(k).Pending()
		var unfinished []string
		if pending {
			unfinished, _ = rebuild.Unfinished(ctx, s.Bucket, s.Config.Name) // after an error, differences stay findings
		}
		o.Sinks = append(o.Sinks, audit.Sink{Name: c.Name, Deadline: time.Duration(c.Deadline), Sink: sink,
			Ranges: s.Config.ranges(s.Bucket, s.Raw, sink, c.Name), WriteOnly: sink.Traits().WriteOnly, Table: table,
			ExpectRowsFor: time.Duration(c.ExpectRowsFor), Retain: ability.RowRetention(c.Options),
			Settings: k.Settings.Digest(), Edited: k.Kept || pending, AwaitsApply: pending, HalfEdited: slices.Contains(unfinished, c.Name)})
	}
	report, err := audit.Run(ctx, o)
	for _, k := range o.Sinks {
		if len(o.Unfilled[k.Name]) > 0 {
			report.Notes = append(report.Notes, fmt.Sprintf("sink %s: the values of undeclared columns are not compared: %s", k.Name, strings.Join(o.Unfilled[k.Name], ", ")))
		}
	}
	if err == nil && !o.SkipSource && len(o.SkipSinks) == 0 {
		former, failed := s.FormerRows(ctx)
		if failed != nil {
			former = append(former, "the sinks were not searched for rows of streams that are no longer configured: "+failed.Error())
		}
		report.Notes = append(report.Notes, former...)
	}
	return report, err
}

// KeepEarlierRows decides whether a sink may add to the rows that it has from earlier raw stores.
func (s *RawReader) KeepEarlierRows(ctx context.Context, sink string, keep bool) error {
	decide := earlier.Withdraw
	if keep {
		decide = earlier.Keep
	}
	if err := decide(ctx, s.Bucket, s.Config.Name, sink); err != nil {
		return fmt.Errorf("storing the decision on the earlier rows of sink %s: %w", sink, err)
	}
	return nil
}

// Shared reports whether several nodes can run the stream at the same time.
func (s *RawReader) Shared() bool {
	_, local := s.Bucket.Local()
	return !local || s.Config.Raw.Shared
}

// Locked reports whether a process is writing to a raw store that is not shared.
func (s *RawReader) Locked(ctx context.Context) (bool, error) {
	store, err := raw.Open(ctx, raw.Options{Bucket: s.Bucket, Stream: s.Config.Name, Codec: s.Config.Raw.Compression})
	if errors.Is(err, objstore.ErrLocked) {
		return true, nil
	} else if err != nil {
		return false, err
	}
	return false, store.Close()
}

// OtherTopics returns the further topics in which a renamed source table has records. Those in shared may also have
// records of another table.
func (s *RawReader) OtherTopics(ctx context.Context, topic string) (own, shared []string, _ error) {
	l, err := s.Config.definitions(s.Bucket).LineageOf(ctx, topic)
	return l.Topics, l.Shared, err
}

// SinkRejects has the offsets that a sink has rejected in one partition, and those of them that it has taken since.
type SinkRejects = unresolved.Rejects

// Rejects reads the rejects of a sink.
func (s *RawReader) Rejects(ctx context.Context, sink string) (map[record.Partition]SinkRejects, error) {
	return s.forApply().Rejects(ctx, sink)
}

// ExpiredRejects returns the open rejects of a sink that no retry can load, because of a retention.
func (s *RawReader) ExpiredRejects(ctx context.Context, i int, all map[record.Partition]SinkRejects) (map[record.Partition]record.SpanSet, error) {
	return s.forApply().ExpiredRejects(ctx, i, all)
}

// NewSink returns sink i of the stream, for reading only. The caller opens and closes it.
func (s *RawReader) NewSink(ctx context.Context, i int) (sinks.Sink, error) {
	return s.forApply().NewSink(ctx, i)
}
