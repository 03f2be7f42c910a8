package quarantine

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
)

const (
	expiryPage    = 1000 // files of one listing
	deletedAtOnce = 16
)

// Expire deletes the files of a stream that were closed before a time, including those of former sinks, and returns
// their number. It reads no file, and ends each sink's listing at the first newer one. Files that no quarantine has
// written stay. Several processes may call it at once, and it may be called again after any error.
func Expire(ctx context.Context, bucket objstore.Bucket, stream string, before time.Time) (files int, _ error) {
	sinks, err := bucket.Dirs(ctx, stream+"/")
	if err != nil {
		return 0, fmt.Errorf("listing the quarantine: %w", err)
	}
	var first error
	for _, sink := range sinks {
		n, err := expireFolder(ctx, bucket, stream+"/"+sink+"/", before)
		files += n
		first = cmp.Or(first, err)
	}
	return files, first
}

// expireFolder continues after a file that it cannot delete, and returns the first error.
func expireFolder(ctx context.Context, bucket objstore.Bucket, folder string, before time.Time) (files int, first error) {
	end := folder + before.UTC().Format(timeLayout)
	for after := ""; after < end; {
		entries, err := bucket.List(ctx, folder, after, expiryPage)
		if err != nil {
			return files, fmt.Errorf("listing the quarantine: %w", err)
		}
		var expired []string
		for _, e := range entries {
			f, err := parseKey(File{Key: e.Key})
			if err == nil && f.Time.Before(before) {
				expired = append(expired, e.Key)
			}
			after = e.Key
		}
		for _, err := range guard.Each(ctx, deletedAtOnce, expired, func(key string) error { return bucket.Delete(ctx, key) }) {
			if err != nil {
				first = cmp.Or(first, fmt.Errorf("deleting from the quarantine: %w", err))
			} else {
				files++
			}
		}
		if len(entries) < expiryPage {
			break
		}
	}
	return files, first
}
