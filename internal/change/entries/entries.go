// Package entries names the numbered objects of a log in a bucket, so that one short listing finds the newest.
package entries

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// Log is a folder of entries, whose numbers begin at 1.
type Log struct {
	Bucket objstore.Bucket
	Folder string // with a final slash
}

// Key returns the key of an entry. The newest entry sorts first.
func (l Log) Key(number int64) string {
	return fmt.Sprintf("%s%019d.json", l.Folder, math.MaxInt64-number)
}

// Newest returns the number of the last entry, or 0 if there is none. It skips files of other programs.
func (l Log) Newest(ctx context.Context) (int64, error) {
	for after := ""; ; {
		listed, err := l.Bucket.List(ctx, l.Folder, after, 1)
		if err != nil || len(listed) == 0 {
			return 0, err
		}
		after = listed[0].Key
		inverse, _ := strconv.ParseInt(strings.TrimSuffix(after[len(l.Folder):], ".json"), 10, 64)
		if after == l.Key(math.MaxInt64-inverse) {
			return math.MaxInt64 - inverse, nil
		}
	}
}

// Has reports whether an entry exists. It takes one read, which costs less than a listing.
func (l Log) Has(ctx context.Context, number int64) (bool, error) {
	_, err := l.Bucket.Read(ctx, l.Key(number))
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}
