//go:build linux && e2e

package chaos

import (
	"bytes"
	"errors"
	"io"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/stream-arrow/twgd/test/harness"
)

func (s *soak) listObjects(prefix string) (keys []string) {
	pages := s3.NewListObjectsV2Paginator(s.bed.objects, &s3.ListObjectsV2Input{Bucket: &s.bed.bucket, Prefix: &prefix})
	for pages.HasMorePages() {
		page, err := pages.NextPage(s.t.Context())
		harness.Must(s.t, err)
		for _, o := range page.Contents {
			keys = append(keys, *o.Key)
		}
	}
	return keys
}

func (s *soak) getObject(key string) []byte {
	o, err := s.bed.objects.GetObject(s.t.Context(), &s3.GetObjectInput{Bucket: &s.bed.bucket, Key: &key})
	harness.Must(s.t, err)
	body, err := io.ReadAll(o.Body)
	harness.Must(s.t, errors.Join(err, o.Body.Close()))
	return body
}

func (s *soak) putObject(key string, body []byte) {
	_, err := s.bed.objects.PutObject(s.t.Context(), &s3.PutObjectInput{Bucket: &s.bed.bucket, Key: &key, Body: bytes.NewReader(body)})
	harness.Must(s.t, err)
}

func (s *soak) deleteObject(key string) {
	_, err := s.bed.objects.DeleteObject(s.t.Context(), &s3.DeleteObjectInput{Bucket: &s.bed.bucket, Key: &key})
	harness.Must(s.t, err)
}

// stored reports whether the bucket has an object whose key begins with prefix.
func (s *soak) stored(prefix string) bool { return len(s.listObjects(prefix)) > 0 }
