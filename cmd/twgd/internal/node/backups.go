package node

import (
	"context"
	"errors"
	"log/slog"

	"github.com/stream-arrow/twgd/backup"
	"github.com/stream-arrow/twgd/cluster"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// openBackups opens the configured backup store. The caller closes the bucket, which ends the use
// of both.
func openBackups(ctx context.Context, c *cluster.Config, spool string, log *slog.Logger) (*backup.Place, objstore.Bucket, error) {
	bucket, err := objstore.Open(ctx, string(c.Backup.To), objstore.Options{SpoolDir: spool})
	if err != nil {
		return nil, nil, err
	}
	place, err := backup.Open(bucket, c.Name, backup.Options{
		Keep: c.Backup.Keep, EncryptTo: c.Backup.EncryptTo, IdentityFile: c.Backup.IdentityFile, SpoolDir: spool, Log: log,
	})
	if err != nil {
		return nil, nil, errors.Join(err, bucket.Close())
	}
	return place, bucket, nil
}

// ProbeBackups checks the connection to the backup store, and reads the identity file.
func ProbeBackups(ctx context.Context, c *cluster.Config) error {
	_, bucket, err := openBackups(ctx, c, "", slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	return errors.Join(bucket.Probe(ctx), bucket.Close())
}
