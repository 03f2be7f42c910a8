package rename

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/format/avrofile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/internal/earlier"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/raw"
	"github.com/stream-arrow/twgd/sources"
)

// FormerRows are rows in a sink's destination from a stream that has the same source and raw location, and is not
// configured. That is what a rename without id leaves.
type FormerRows struct {
	stream string
	sink   Sink
}

func (f FormerRows) String() string {
	return fmt.Sprintf("the destination of sink %s has rows of stream %s, which is not in the configuration", f.sink.Name, f.stream)
}

// FindFormerRows connects to the source and the sinks only if raw has a stream that is not configured. After an error,
// it also returns what it has found so far.
func (c *Checker) FindFormerRows(ctx context.Context) (found []FormerRows, _ error) {
	if c.Configured == nil || len(c.Sinks) == 0 {
		return nil, nil
	}
	streams, err := c.Bucket.Dirs(ctx, "")
	if errors.Is(err, objstore.ErrPermission) { // the credentials are limited to the stream's folder
		return nil, nil
	} else if err != nil {
		return nil, fmt.Errorf("listing the streams in raw: %w", err)
	}
	for _, id := range streams {
		if slices.Contains(c.Configured, id) {
			continue
		}
		more, err := c.rowsOfStream(ctx, id)
		if err != nil {
			return found, fmt.Errorf("checking whether stream %s is a new name of %s: %w", c.Name, id, err)
		}
		found = append(found, more...)
	}
	return found, nil
}

// rowsOfStream looks at the destinations as this stream would with another id.
func (c *Checker) rowsOfStream(ctx context.Context, id string) (found []FormerRows, _ error) {
	store, err := raw.Open(ctx, raw.Options{Bucket: c.Bucket, Stream: id, Codec: c.Codec, Shared: c.Shared, ReadOnly: true})
	if errors.Is(err, objstore.ErrPermission) { // it has another layout, so it belongs to another deployment
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	defer store.Close()
	chains, certain, err := c.chainsOfSource(ctx, store, id)
	if err != nil || len(chains) == 0 {
		return nil, err
	}
	for i, k := range c.Sinks {
		has, err := c.hasRowsOf(ctx, store, id, i, chains, certain)
		if err != nil && sinks.KindOf(err) != sinks.Blocked { // otherwise the table is missing, or the sink will report it
			return nil, fmt.Errorf("sink %s: %w", k.Name, err)
		}
		if has {
			found = append(found, FormerRows{id, k})
		}
	}
	return found, nil
}

// chainsOfSource returns the chains of stream id that the configured source would read again. certain is false if only
// the source's kind is known to match.
func (c *Checker) chainsOfSource(ctx context.Context, store *raw.Store, id string) (chains []record.Partition, certain bool, _ error) {
	chains, err := store.Partitions(ctx)
	if err != nil && !isUnusableFolder(err) {
		return nil, false, err
	}
	if len(chains) == 0 {
		return nil, false, nil
	}
	if c.Origin != nil {
		stored, err := c.Bucket.Read(ctx, earlier.OriginKey(id))
		switch {
		case errors.Is(err, objstore.ErrNotFound) && record.SourceKind(chains[0].Cluster) == sources.Describe(c.Source).Traits.Kind:
			return chains, false, nil
		case err == nil && bytes.Equal(stored, c.Origin):
			return chains, true, nil
		case errors.Is(err, objstore.ErrNotFound):
			err = nil
		}
		return nil, false, err
	}
	clustered, ok := c.Source.(sources.Clustered)
	if !ok || record.SourceKind(chains[0].Cluster) != "kafka" {
		return nil, false, nil
	}
	cluster, err := clustered.Cluster(ctx)
	topics := record.TopicNames(cluster.Partitions)
	return slices.DeleteFunc(chains, func(p record.Partition) bool { return !slices.Contains(topics, p.Topic) }), true, err
}

// isUnusableFolder reports whether a listing has failed because its folder is corrupt, is not that of a stream, or belongs
// to another deployment.
func isUnusableFolder(err error) bool {
	return errors.Is(err, avrofile.ErrDamaged) || errors.Is(err, record.ErrForeignFolder) || errors.Is(err, objstore.ErrPermission)
}

// hasRowsOf reports whether stream id has written these chains to the destination of sink i. Unrelated streams often share
// the location of a file sink, so that counts only with files.
func (c *Checker) hasRowsOf(ctx context.Context, store *raw.Store, id string, i int, chains []record.Partition, files bool) (bool, error) {
	sink, err := c.NewSink(ctx, store, i, id, c.Sinks[i].ID)
	if err != nil {
		return false, err
	}
	defer sink.Close()
	inventory := ability.Of(sink).Inventory
	inFiles := sink.Traits().Files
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

// RefuseStream returns why a stream that has never run must not start, or "".
func (c *Checker) RefuseStream(ctx context.Context) (string, error) {
	if c.Configured == nil {
		return "", nil
	}
	if _, err := raw.Identity(ctx, c.Bucket, c.ID); !errors.Is(err, objstore.ErrNotFound) {
		return "", err
	}
	found, err := c.FindFormerRows(ctx)
	for _, f := range found {
		if kept, err := earlier.Kept(ctx, c.Bucket, c.ID, f.sink.ID); err != nil {
			return "", err
		} else if !kept {
			return fmt.Sprintf("%v. If you renamed it, add `id: %s` to stream %s, which keeps its history. To load the source again beside those rows, run `twgd sink keep-earlier-rows %[3]s/%[4]s`",
				f, f.stream, c.Name, f.sink.Name), nil
		}
	}
	return "", err
}

// RecordOrigin stores what will identify the stream's source after a rename, unless that is stored already.
func (c *Checker) RecordOrigin(ctx context.Context) error {
	if c.Origin == nil || c.Configured == nil {
		return nil
	}
	stored, err := c.Bucket.Read(ctx, earlier.OriginKey(c.ID))
	if errors.Is(err, objstore.ErrNotFound) || err == nil && !bytes.Equal(stored, c.Origin) {
		return c.Bucket.Replace(ctx, earlier.OriginKey(c.ID), c.Origin)
	}
	return err
}
