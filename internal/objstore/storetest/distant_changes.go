package storetest

import "context"

// Replace implements objstore.Bucket.
func (b *Distant) Replace(ctx context.Context, key string, body []byte) error {
	if err := b.wait(ctx); err != nil {
		return err
	}
	return b.Bucket.Replace(ctx, key, body)
}

// Delete implements objstore.Bucket.
func (b *Distant) Delete(ctx context.Context, key string) error {
	if err := b.wait(ctx); err != nil {
		return err
	}
	return b.Bucket.Delete(ctx, key)
}

func (s distantStage) Replace(ctx context.Context, key string) error {
	if err := s.bucket.wait(ctx); err != nil {
		return err
	}
	return s.Stage.Replace(ctx, key)
}
