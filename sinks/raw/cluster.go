package raw

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// CheckCluster returns the error with which Found would refuse a cluster. It writes nothing.
func (s *Store) CheckCluster(ctx context.Context, cluster string) error {
	stored, err := s.opt.Bucket.Read(ctx, s.opt.Stream+"/_stream")
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("reading the metadata of stream %s from the raw store: %w", s.opt.Stream, err)
	}
	_, err = s.parseFounding(stored, cluster)
	return err
}
