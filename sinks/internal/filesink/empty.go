package filesink

import (
	"context"
	"errors"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// StoreEmpty implements ability.EmptyStorer. It stores nothing for a topic without files: a query may filter out all
// of its records, and readers would then find a file whose columns no row has.
func (l *load) StoreEmpty(ctx context.Context) error {
	folder := l.sink.TopicFolder(l.partition)
	listed, err := l.sink.options.Bucket.List(ctx, folder, "", 1)
	if err != nil {
		return Classify("list "+folder, err)
	}
	if len(listed) == 0 {
		return nil
	}
	return l.createEmpty(ctx, l.sink.key(l.partition, l.span))
}

// StoreEmpty implements ability.EmptyStorer. A writer uploads only the files that the range's manifest lists.
func (l *periodLoad) StoreEmpty(ctx context.Context) error {
	periods, err := l.sink.readManifest(ctx, l.partition, l.span)
	if err != nil {
		return err
	}
	for _, at := range periods {
		if err := l.createEmpty(ctx, l.sink.periodKey(l.partition, l.span, at)); err != nil {
			return err
		}
	}
	return nil
}

// createEmpty stores a file without rows, unless the key is taken or the file could not tell its columns.
func (l *load) createEmpty(ctx context.Context, key string) error {
	if l.sink.options.Schemaless || l.layout == nil && l.shape == nil {
		return nil
	}
	if l.layout == nil {
		if err := l.start(l.shape); err != nil {
			return err
		}
	}
	spool := parquetfile.NewSpool(l.sink.options.Bucket)
	defer spool.Discard() // an invisible rest is removed when the store is opened next
	encoder := l.layout.NewEncoder(spool)
	defer encoder.Discard()
	if err := encoder.Finish(l.footer()); err != nil {
		return encodingFault(err)
	}
	stage, err := spool.Staged(ctx)
	if err != nil {
		return Classify("stage "+key, err)
	}
	if err := stage.Publish(ctx, key); err != nil && !errors.Is(err, objstore.ErrExists) {
		return Classify("publish "+key, err)
	}
	return nil
}
