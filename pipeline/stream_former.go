package pipeline

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/apply"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// formerRows are rows in a sink's destination from a stream that has the same source and raw location, and is not
// configured. That is what a rename without id leaves.
type formerRows struct {
	stream string
	sink   *SinkConfig
}

func (f formerRows) String() string {
	return fmt.Sprintf("the destination of sink %s has rows of stream %s, which is not in the configuration", f.sink.DisplayName(), f.stream)
}

// findFormerRows connects to the source and the sinks only if raw has a stream that is not configured.
func (s *Config) findFormerRows(ctx context.Context, bucket objstore.Bucket) (found []formerRows, _ error) {
	if s.configured == nil || len(s.Sinks) == 0 {
		return nil, nil
	}
	streams, err := bucket.Dirs(ctx, "")
	if errors.Is(err, objstore.ErrPermission) { // the credentials are limited to the stream's folder
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("listing the streams in raw: %w", err)
	}
	for _, id := range streams {
		if slices.Contains(s.configured, id) {
			continue
		}
		more, err := s.rowsOfStream(ctx, bucket, id)
		if err != nil {
			return nil, fmt.Errorf("checking whether stream %s is a new name of %s: %w", s.DisplayName(), id, err)
		}
		found = append(found, more...)
	}
	return found, nil
}

// rowsOfStream looks at the destinations as this stream would with another id.
func (s *Config) rowsOfStream(ctx context.Context, bucket objstore.Bucket, id string) (found []formerRows, _ error) {
	former := *s
	former.Name = id
	store, err := raw.Open(ctx, raw.Options{Bucket: bucket, Stream: id, Codec: s.Raw.Compression, Shared: s.Raw.Shared, ReadOnly: true})
	if errors.Is(err, objstore.ErrPermission) { // it has another layout, so it belongs to another deployment
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer store.Close()
	r := &RawReader{Config: &former, Bucket: bucket, Raw: store}
	chains, certain, err := r.chainsOfSource(ctx)
	if err != nil || len(chains) == 0 {
		return nil, err
	}
	for i := range s.Sinks {
		has, err := r.hasRowsOf(ctx, i, chains, certain)
		if err != nil && sinks.KindOf(err) != sinks.Blocked { // otherwise the table is missing, or the sink will report it
			return nil, fmt.Errorf("sink %s: %w", s.Sinks[i].DisplayName(), err)
		}
		if has {
			found = append(found, formerRows{id, &s.Sinks[i]})
		}
	}
	return found, nil
}

// chainsOfSource returns the chains that the configured source would read again. certain is false if only its kind is known to match.
func (s *RawReader) chainsOfSource(ctx context.Context) (chains []record.Partition, certain bool, _ error) {
	chains, _ = s.Raw.Partitions(ctx) // the folder may be corrupt, or not that of a stream
	source := s.Config.Source
	if len(chains) == 0 {
		return nil, false, nil
	}
	if origin := earlier.Origin(source.Kind, source.Options); origin != nil {
		stored, err := s.Bucket.Read(ctx, earlier.OriginKey(s.Config.Name))
		switch {
		case errors.Is(err, objstore.ErrNotFound) && record.SourceKind(chains[0].Cluster) == sources.Describe(source.Options).Traits.Kind:
			return chains, false, nil
		case err == nil && bytes.Equal(stored, origin):
			return chains, true, nil
		case errors.Is(err, objstore.ErrNotFound):
			err = nil
		}
		return nil, false, err
	}
	clustered, ok := source.Options.(sources.Clustered)
	if !ok || record.SourceKind(chains[0].Cluster) != "kafka" {
		return nil, false, nil
	}
	cluster, err := clustered.Cluster(ctx)
	topics := record.TopicNames(cluster.Partitions)
	return slices.DeleteFunc(chains, func(p record.Partition) bool { return !slices.Contains(topics, p.Topic) }), true, err
}

// hasRowsOf reports whether the stream has written these chains to the destination of sink i. Unrelated streams often share
// the location of a file sink, so that counts only with files.
func (s *RawReader) hasRowsOf(ctx context.Context, i int, chains []record.Partition, files bool) (bool, error) {
	sink, err := s.NewSink(ctx, i)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	inventory, inFiles := ability.Of(sink).Inventory, sink.Traits().Files
	if inventory == nil || inFiles && !files {
		return false, nil
	}
	if !inFiles {
		if err := sink.Open(ctx); err != nil {
			return false, err
		}
	}
	for _, topic := range record.TopicNames(chains) {
		if origins, err := inventory.Origins(ctx, topic); err != nil || len(origins) > 0 {
			return err == nil, err
		}
	}
	for i := 0; sinks.KeepsLatest(sink) && i < len(chains); i++ { // a Postgres replica lists no origins
		if covered, err := sink.Coverage(ctx, chains[i]); err != nil || covered.Len() > 0 {
			return err == nil, err
		}
	}
	return false, nil
}

// refuseRename returns why a stream that has never run must not start, or "".
func (s *Config) refuseRename(ctx context.Context, bucket objstore.Bucket) (string, error) {
	if s.configured == nil {
		return "", nil
	}
	if _, err := raw.Identity(ctx, bucket, s.Name); !errors.Is(err, objstore.ErrNotFound) {
		return "", err
	}
	found, err := s.findFormerRows(ctx, bucket)
	for _, f := range found {
		if kept, err := earlier.Kept(ctx, bucket, s.Name, f.sink.Name); err != nil {
			return "", err
		} else if !kept {
			return fmt.Sprintf("%v. If you renamed it, add `id: %s` to stream %s, which keeps its history. To load the source again beside those rows, run `twgd sink keep-earlier-rows %[3]s/%[4]s`",
				f, f.stream, s.DisplayName(), f.sink.DisplayName()), nil
		}
	}
	return "", err
}

// admitNew refuses a renamed stream without id, and stores what will identify its source after a rename.
func (s *Config) admitNew(ctx context.Context, bucket objstore.Bucket) error {
	if why, err := s.refuseRename(ctx, bucket); err != nil {
		return err
	} else if why != "" {
		return fmt.Errorf("stream %s %w to start: %s", s.DisplayName(), ErrRefused, why)
	}
	origin := earlier.Origin(s.Source.Kind, s.Source.Options)
	if origin == nil || s.configured == nil {
		return nil
	}
	stored, err := bucket.Read(ctx, earlier.OriginKey(s.Name))
	if errors.Is(err, objstore.ErrNotFound) || err == nil && !bytes.Equal(stored, origin) {
		return bucket.Replace(ctx, earlier.OriginKey(s.Name), origin)
	}
	return err
}

// refuseRenamedSink returns why sink i must not start, or "": it is new, and its destination has the rows of a sink that is gone.
func (s *RawReader) refuseRenamedSink(ctx context.Context, i int) (string, error) {
	c := &s.Config.Sinks[i]
	chains, err := s.Raw.Partitions(ctx)
	for _, p := range chains {
		known, err := s.Raw.SinkNames(ctx, p)
		if err != nil || slices.Contains(known, c.Name) {
			return "", err
		}
		var candidates []string
		for _, id := range slices.DeleteFunc(known, func(id string) bool { return slices.Contains(s.Config.SinkNames(), id) }) {
			if has, err := s.hasRowsOfSink(ctx, i, id, p); err != nil {
				return "", err
			} else if has {
				candidates = append(candidates, id)
			}
		}
		if len(candidates) > 0 {
			return fmt.Sprintf("sink %s is new, but its destination has rows of this stream. If you renamed it, add `id: %s` to it; otherwise use another destination",
				c.DisplayName(), strings.Join(candidates, "` or `id: ")), nil
		}
	}
	return "", err
}

// hasRowsOfSink reports whether the folder or the lake table of sink i may have rows of p from a sink with another id.
// A Postgres table can take the same records again, so it is not asked.
func (s *RawReader) hasRowsOfSink(ctx context.Context, i int, id string, p record.Partition) (bool, error) {
	former := *s.Config
	former.Sinks = slices.Clone(former.Sinks)
	former.Sinks[i].Name = id
	sink, err := (&RawReader{Config: &former, Bucket: s.Bucket, Raw: s.Raw}).NewSink(ctx, i)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	switch can := ability.Of(sink); {
	case can.Spot != nil:
		first, err := can.Spot.First(ctx, p)
		return !first.Empty(), err
	case can.BulkRewriter != nil:
		covered, err := sink.Coverage(ctx, p)
		return covered.Len() > 0, apply.IgnoreNotCreated(err)
	}
	return false, nil
}

// renameSteps returns a step that cannot be applied for each rename without id.
func (s *RawReader) renameSteps(ctx context.Context) (steps []change.Step, _ error) {
	why, err := s.Config.refuseRename(ctx, s.Bucket)
	if why != "" {
		steps = append(steps, change.Step{Kind: "rename", Text: "start a new stream", Blocked: why})
	}
	for i := range s.Config.Sinks {
		if why, _ := s.refuseRenamedSink(ctx, i); why != "" { // an unreachable sink is reported by its own check
			steps = append(steps, change.Step{Kind: "rename", Sink: s.Config.Sinks[i].Name, Text: "start a new sink", Blocked: why})
		}
	}
	return steps, err
}

// probeRenames returns the error with which a node would refuse a rename without id.
func (s *RawReader) probeRenames(ctx context.Context) error {
	steps, _ := s.renameSteps(ctx) // the source and the sinks have their own probes
	if len(steps) == 0 {
		return nil
	}
	return &sinks.Error{Kind: sinks.Blocked, Reason: steps[0].Blocked}
}

// FormerRows describes the rows in the stream's destinations that a stream which is not configured has loaded from the same source.
func (s *RawReader) FormerRows(ctx context.Context) (texts []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	found, err := s.Config.findFormerRows(ctx, s.Bucket)
	for _, f := range found {
		texts = append(texts, f.String()+"; only a configuration with that stream can audit or erase them")
	}
	return texts, err
}
