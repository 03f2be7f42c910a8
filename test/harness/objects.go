package harness

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// Objects lists what lies at an s3:// location: ETags by key.
func (s *Suite) Objects(t testing.TB, location string) map[string]string {
	t.Helper()
	u, err := url.Parse(location)
	Must(t, err)
	prefix := strings.Trim(u.Path, "/")
	out := map[string]string{}
	pages := s3.NewListObjectsV2Paginator(s.S3.Client(), &s3.ListObjectsV2Input{Bucket: &u.Host, Prefix: &prefix})
	for pages.HasMorePages() {
		page, err := pages.NextPage(t.Context())
		Must(t, err)
		for _, o := range page.Contents {
			out[*o.Key] = *o.ETag
		}
	}
	return out
}

// Unchanged fails the test if an object of before was deleted or changed, because stored objects
// are immutable.
func Unchanged(t testing.TB, before, now map[string]string, which func(key string) bool) {
	t.Helper()
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if which(key) && now[key] != before[key] {
			t.Errorf("object %s was %s and is %q now", key, before[key], now[key])
		}
	}
}

// RawEnds returns the ends of a stream's chains on object storage, from the newest object of each log
// that owns partitions.
func (s *Suite) RawEnds(t testing.TB, location string, topic Topic) map[int32]int64 {
	t.Helper()
	u, err := url.Parse(location)
	Must(t, err)
	out := map[int32]int64{}
	for dir, key := range s.newest(t, location) {
		if path.Base(dir) != "owners" || strings.Contains(dir, "/_duplicates/") {
			continue
		}
		var table owners
		Must(t, s.object(t, u.Host, key, func(r io.Reader) error { return json.NewDecoder(r).Decode(&table) }))
		newest := s.newest(t, location) // after the table, which may name a log that has just taken over
		ends := map[string]map[int]int64{}
		for place, p := range table.Partitions {
			if table.path(place) != topic.Path(p.Partition) || len(p.Logs) == 0 {
				continue
			}
			log := p.Logs[len(p.Logs)-1].Log
			if ends[log] == nil {
				Must(t, s.object(t, u.Host, newest[path.Join(path.Dir(dir), "logs", log)], func(r io.Reader) (err error) {
					ends[log], err = logEnds(r)
					return err
				}))
			}
			out[p.Partition] = ends[log][place]
		}
	}
	return out
}

// newest returns the first key of each folder: names begin with the newest.
func (s *Suite) newest(t testing.TB, location string) map[string]string {
	t.Helper()
	out := map[string]string{}
	for key := range s.Objects(t, location) {
		if was, ok := out[path.Dir(key)]; !ok || key < was {
			out[path.Dir(key)] = key
		}
	}
	return out
}

// LogObjects lists the objects of logs, the newest first. last is the place of the newest one that has commits.
func (s *Suite) LogObjects(t testing.TB, location string) (keys []string, last int) {
	t.Helper()
	u, err := url.Parse(location)
	Must(t, err)
	keys = slices.DeleteFunc(slices.Sorted(maps.Keys(s.Objects(t, location))), func(key string) bool { return !strings.Contains(key, "/logs/") })
	for last = range keys {
		n := 0
		Must(t, s.object(t, u.Host, keys[last], func(r io.Reader) (err error) { n, err = commitsIn(r); return err }))
		if n > 0 {
			return keys, last
		}
	}
	t.Fatalf("no object of %q has a commit", keys)
	return nil, 0
}

// object calls read with the content of an object.
func (s *Suite) object(t testing.TB, bucket, key string, read func(io.Reader) error) error {
	got, err := s.S3.Client().GetObject(t.Context(), &s3.GetObjectInput{Bucket: &bucket, Key: &key})
	if err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	defer got.Body.Close()
	defer io.Copy(io.Discard, got.Body)
	if err := read(got.Body); err != nil {
		return fmt.Errorf("read %s: %w", key, err)
	}
	return nil
}

// NotBeyondEnds is NotBeyond for ends that were listed after the group's offsets, so that processes
// may write meanwhile.
func NotBeyondEnds(t testing.TB, committed, ends map[int32]int64) {
	t.Helper()
	for p, at := range committed {
		if at > ends[p] {
			t.Errorf("the group's offset of partition %d is %d, but raw ends at %d", p, at, ends[p])
		}
	}
}

// Remove deletes an object, and returns a function that restores it.
func (s *Suite) Remove(t testing.TB, location, key string) (restore func()) {
	t.Helper()
	u, err := url.Parse(location)
	Must(t, err)
	client := s.S3.Client()
	got, err := client.GetObject(t.Context(), &s3.GetObjectInput{Bucket: &u.Host, Key: &key})
	Must(t, err)
	body, err := io.ReadAll(got.Body)
	Must(t, err)
	_, err = client.DeleteObject(t.Context(), &s3.DeleteObjectInput{Bucket: &u.Host, Key: &key})
	Must(t, err)
	return func() {
		t.Helper()
		_, err := client.PutObject(t.Context(), &s3.PutObjectInput{Bucket: &u.Host, Key: &key, Body: bytes.NewReader(body)})
		Must(t, err)
	}
}
