package objstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// privilege is what each service calls the right to one operation.
type privilege struct{ s3, s3Tables, gcs, azure string }

const azureWriter = "the role Storage Blob Data Contributor"

// privileges has the privilege for each Error.Op.
var privileges = map[string]privilege{
	"list":    {"s3:ListBucket", "", "storage.objects.list", "the role Storage Blob Data Reader"},
	"read":    {"s3:GetObject", "s3tables:GetTableData", "storage.objects.get", "the role Storage Blob Data Reader"},
	"create":  {"s3:PutObject", "s3tables:PutTableData", "storage.objects.create", azureWriter},
	"publish": {"s3:PutObject", "s3tables:PutTableData", "storage.objects.create", azureWriter},
	"replace": {"s3:PutObject (also without If-None-Match)", "s3tables:PutTableData", "storage.objects.create and storage.objects.delete", azureWriter},
	"delete":  {"s3:DeleteObject", "", "storage.objects.delete", azureWriter},
	"abort":   {s3: "s3:AbortMultipartUpload"},
}

// withPrivilege sets Error.Privilege if the store has denied the request, and notes a missing bucket.
func (b *blobBucket) withPrivilege(err error) error {
	failed, ok := errors.AsType[*Error](err)
	if ok && b.s3 != nil && NoSuchBucket(err) {
		failed.missingBucket = b.s3.bucket
	}
	if !ok || failed.Kind != ErrPermission || !denied(err) {
		return err
	}
	needed := privileges[failed.Op]
	_, isGCS := b.cloud.(*gcs)
	switch {
	case isGCS:
		failed.Privilege = needed.gcs
	case b.s3 == nil:
		failed.Privilege = needed.azure
	case strings.HasSuffix(b.s3.bucket, "--table-s3"):
		failed.Privilege = needed.s3Tables
	case needed.s3 != "":
		failed.Privilege = needed.s3 + " on s3://" + b.s3.bucket + "/" + b.prefix
	}
	return err
}

// denied tells a missing privilege from other refusals, such as a wrong signature or a missing bucket.
func denied(err error) bool {
	if response, ok := errors.AsType[*serviceError](err); ok {
		return response.status == http.StatusForbidden && response.code != "AuthenticationFailed"
	}
	code, _ := answer(err)
	return code == "AccessDenied"
}

// advice returns the end of the error's text.
func (e *Error) advice() string {
	if e.missingBucket != "" {
		return "; create the bucket " + e.missingBucket + ", or correct the location"
	}
	if e.Privilege == "" {
		return ""
	}
	return "; check " + e.Privilege
}

// NoSuchBucket reports whether S3 has answered that the bucket does not exist.
func NoSuchBucket(err error) bool {
	code, _ := answer(err)
	return code == "NoSuchBucket"
}

// ProbeReplace tests that an object can be overwritten. Bucket.Probe leaves that out, because a sink can append without it.
func ProbeReplace(ctx context.Context, b Bucket) error {
	p := &prober{b: b, name: probeName()}
	defer p.clean(ctx)
	key := p.key("a")
	for _, content := range []string{"first", "second"} {
		if err := b.Replace(ctx, key, []byte(content)); err != nil {
			return fmt.Errorf("probe: %w", err)
		}
	}
	got, err := b.Read(ctx, key)
	if err == nil && string(got) != "second" {
		return broken("an object has its earlier content after it was overwritten")
	}
	return err
}

// ProbeAbort tests that an upload in parts can be aborted. Only S3 has such uploads.
func ProbeAbort(ctx context.Context, bucket Bucket) error {
	b, ok := bucket.(*blobBucket)
	if !ok || b.s3 == nil {
		return nil
	}
	p := &prober{b: b, name: probeName()}
	key := p.key("a")
	upload, err := b.s3.sendParts(ctx, key, newByteSource([]byte("part")))
	if err != nil {
		return b.wrap(ctx, "create", key, err)
	}
	err = b.s3.abort(ctx, key, upload.id)
	if err != nil && upload.finish(ctx, createOnly) == nil { // the only other way to remove the part
		p.clean(ctx)
	}
	return b.wrap(ctx, "abort", key, err)
}
