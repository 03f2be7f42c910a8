package objstore

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

// Prepared is an object whose bytes the store has received, but which does not exist yet. It has one
// owner, who calls one of its methods once.
type Prepared interface {
	// Create makes the object exist, with the results of [Bucket.Create]. After an error the caller
	// continues with Bucket.Create and the same bytes.
	Create(ctx context.Context) error

	// Discard frees the bytes in the store. It is best effort, and runs even if ctx has ended.
	Discard(ctx context.Context)
}

// Preparer is implemented by a Bucket that may be able to receive an object before it is created.
// Several objects can then be sent at once, and still come into existence in order.
type Preparer interface {
	// Prepare sends body for key. It returns nil if the store cannot do that, or if a request has
	// failed. Nothing is visible in either case, and the caller uses Bucket.Create.
	Prepare(ctx context.Context, key string, body []byte) Prepared
}

// Prepare implements Preparer. S3 receives the bytes as an upload in parts.
func (b *blobBucket) Prepare(ctx context.Context, key string, body []byte) Prepared {
	if b.s3 == nil || begin(ctx, "create", key) != nil {
		return nil
	}
	upload, err := b.s3.sendParts(ctx, key, newByteSource(body))
	if err != nil {
		return nil
	}
	return upload
}

// partUpload is an S3 upload whose parts have all been sent.
type partUpload struct {
	to    *s3Uploads
	key   string
	id    *string
	parts []types.CompletedPart
}

// sendParts begins an upload and sends its parts. A failed upload is aborted, so that its parts cost
// no storage. Nothing becomes visible, so the requests do not affect the caller's outcome.
func (u *s3Uploads) sendParts(ctx context.Context, key string, src source) (*partUpload, error) {
	ctx = context.WithValue(ctx, outcomeKey{}, nil)
	id, err := u.begin(ctx, key)
	if err != nil {
		return nil, err
	}
	parts, err := u.uploadParts(ctx, key, id, src, partSize)
	if err != nil {
		u.abort(ctx, key, id)
		return nil, err
	}
	return &partUpload{to: u, key: key, id: id, parts: parts}, nil
}

// finish completes the upload, or aborts it. Aborting after a completion whose answer was lost has no effect.
func (p *partUpload) finish(ctx context.Context, m mode) error {
	err := p.to.complete(ctx, p.key, p.id, p.parts, m)
	if err != nil {
		p.Discard(ctx)
	}
	return err
}

func (p *partUpload) Create(ctx context.Context) error {
	ctx, o := withOutcome(ctx)
	return settled("create", p.key, o, p.finish(ctx, createOnly))
}

func (p *partUpload) Discard(ctx context.Context) { p.to.abort(ctx, p.key, p.id) }
