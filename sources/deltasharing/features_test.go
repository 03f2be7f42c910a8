package deltasharing

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/test/sharinglab"
)

var withVectors = sharinglab.Action{Protocol: &sharinglab.Protocol{MinReaderVersion: 3, ReaderFeatures: []string{"deletionVectors"}}}

// The name of a relative vector, and its file, from the Delta protocol's example.
const relativeVector, relativeFile = "ab^-aqEH.-t@S}K{vb[*k^", "ab/deletion_vector_d2c639aa-8816-431a-aaf6-d3fe2512ff61.bin"

// deleteRows appends a vector to relativeFile, and returns the action that adds a file with it.
func (f *fixture) deleteRows(added sharinglab.Action, indexes ...uint64) sharinglab.Action {
	bitmap, err := roaring64.BitmapOf(indexes...).ToBytes()
	f.must(err)
	vector, path := append(binary.LittleEndian.AppendUint32(nil, 1681511377), bitmap...), filepath.Join(f.server.Dir, relativeFile)
	content, err := os.ReadFile(path)
	if err != nil {
		content = []byte{1}
		f.must(os.MkdirAll(filepath.Dir(path), 0o755))
	}
	file := *added.Add
	file.Vector = &sharinglab.Vector{Storage: "u", Text: relativeVector, Offset: new(len(content)), Size: len(vector), Cardinality: len(indexes)}
	content = append(binary.BigEndian.AppendUint32(content, uint32(len(vector))), vector...)
	f.must(os.WriteFile(path, binary.BigEndian.AppendUint32(content, crc32.ChecksumIEEE(vector)), 0o644))
	return sharinglab.Action{Add: &file}
}

func TestDeletionVectors(t *testing.T) {
	for _, b := range []sharinglab.Behavior{{}, {PageSize: 1, ExpireEvery: 1}, {NoDeltaPages: true}} {
		inBubble(t, func(f *fixture) {
			relative, absolute := f.deleteRows(f.add(41, 42, 43), 0, 2), f.deleteRows(f.add(51, 52), 1)
			absolute.Add.Vector.Storage, absolute.Add.Vector.Text = "p", "file://"+f.server.Dir+"/"+relativeFile
			inline := f.add(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28, 29)
			inline.Add.Vector = &sharinglab.Vector{Storage: "i", Text: "^Bg9^0rr910000000000iXQKl0rr91000f55c8Xg0@@D72lkbi5=-{L", Size: 44, Cardinality: 6}
			f.commit(withVectors, relative, absolute, inline, f.deleteRows(f.add(61), 0), f.add(71))
			f.server.Set(b)
			f.must(f.config.Probe(f.t.Context()))
			f.expect(outcome{rows: "0 1 10 12 13 14 15 16 17 19 2 20 21 22 23 24 25 26 27 28 42 5 51 6 71 8 9"})
			f.expect(outcome{})

			body, err := f.services.Read(f.t.Context(), "plan/00000000000000000001")
			f.must(err)
			zipped, err := gzip.NewReader(bytes.NewReader(body))
			f.must(err)
			if text, _ := io.ReadAll(zipped); !bytes.HasPrefix(text, []byte(`{"version":2,`)) || bytes.Contains(text, []byte(sharinglab.Secret)) {
				f.t.Fatalf("want version 2 and no secret: %s", text)
			}
		})
	}
}

func TestVersionsThatChangeVectors(t *testing.T) {
	inBubble(t, func(f *fixture) {
		a := f.add(1, 2, 3)
		f.commit(a)
		f.expect(outcome{rows: "1 2 3"})
		f.commit(withVectors, f.add(4))
		updated := f.deleteRows(a, 1)
		f.commit(updated, remove(a), f.add(20))
		f.expect(outcome{rows: "4", held: "version 3 of share.sales.orders deletes or updates rows"})
		f.config.OnDelete = "read"
		f.expect(outcome{rows: "20", gap: "version 3"})
		f.commit(a, remove(updated)) // a restore
		f.expect(outcome{rows: "1 2 3", gap: "version 4"})
	})
}

func TestSnapshotKeepsItsVectors(t *testing.T) {
	inBubble(t, func(f *fixture) {
		a := f.deleteRows(f.add(1, 2, 3), 0)
		f.commit(withVectors, a)
		f.failDownloads(http.StatusServiceUnavailable)
		f.expect(outcome{held: "HTTP 503"})
		f.commit(f.deleteRows(a, 0, 1), remove(a))
		f.server.Set(sharinglab.Behavior{NoHistory: true})
		f.expect(outcome{held: "it is not in the latest version"})
		f.server.Set(sharinglab.Behavior{})
		f.expect(outcome{rows: "2 3", held: "deletes or updates rows"})
	})
}

func TestUnreadableVectors(t *testing.T) {
	for want, damage := range map[string]func(path string, v *sharinglab.Vector) error{
		"its deletion vector: the file host": func(path string, _ *sharinglab.Vector) error { return os.Remove(path) },
		"its size differs":                   func(path string, _ *sharinglab.Vector) error { return os.Truncate(path, 9) },
		"its descriptor says 2":              func(_ string, v *sharinglab.Vector) error { v.Cardinality++; return nil },
		"exceeds the limit of 64 MiB":        func(_ string, v *sharinglab.Vector) error { v.Size = 1 << 30; return nil },
	} {
		inBubble(t, func(f *fixture) {
			a := f.deleteRows(f.add(1, 2), 0)
			f.must(damage(filepath.Join(f.server.Dir, relativeFile), a.Add.Vector))
			f.commit(withVectors, a)
			f.expect(outcome{held: want})
		})
	}
}

func TestRefreshTokenPinsASnapshotWithoutHistory(t *testing.T) {
	inBubble(t, func(f *fixture) {
		var files []sharinglab.Action
		for n := range int64(6) {
			files = append(files, f.add(n))
		}
		f.commit(files...)
		f.config.Key = "n"
		f.server.Set(sharinglab.Behavior{NoHistory: true, PageSize: 4})
		table := newTable(&f.config)
		c, err := table.Next(f.t.Context(), nil)
		f.must(err)
		f.compact([]int64{0, 1, 2, 3, 4, 5}, files...)
		var got []string
		for i := range c.Files {
			time.Sleep(25 * time.Minute) // the first token expires before any URL does
			if i == 3 {
				f.server.Set(sharinglab.Behavior{NoHistory: true, ExpireEvery: 1})
			}
			got = append(got, f.values(table, c, i, 0)...)
		}
		if slices.Sort(got); strings.Join(got, " ") != "0 1 2 3 4 5" || f.server.Counts().Expired == 0 {
			f.t.Fatalf("read %q; %+v", got, f.server.Counts())
		}
	})
}

// review compares what the audit finds, up to the stored cursors.
func (f *fixture) review(want, unchecked string) {
	f.t.Helper()
	var found, texts []string
	r := sources.Review{Store: &f.services, Schema: f.services.Deps().Schema, Note: func(string) {},
		Unchecked: func(text string) { texts = append(texts, text) },
		Found: func(o *sources.Original) error {
			found = append(found, string(asText{f: f}.decode(&o.Record)))
			return nil
		}}
	for p := range f.partitions {
		answer, err := f.gate.Answer(f.t.Context(), p, func(context.Context) (int64, error) { return 0, nil })
		f.must(err)
		r.Logs = append(r.Logs, sources.StoredLog{Partition: p, Cursor: answer.Cursor})
	}
	f.must(f.config.Review(f.t.Context(), r))
	slices.Sort(found)
	if got := strings.Join(texts, "\n"); strings.Join(found, " ") != want || !strings.Contains(got, unchecked) || unchecked == "" && got != "" {
		f.t.Fatalf("found %q and left %q unchecked, want %q and %q", found, texts, want, unchecked)
	}
}

func TestReview(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.review("", "")
		a, b := f.deleteRows(f.add(1, 2), 1), f.add(3)
		f.commit(withVectors, a)
		f.expect(outcome{rows: "1"})
		f.server.Set(sharinglab.Behavior{NoHistory: true})
		f.review("1", "")
		f.commit(b)
		f.review("", "the snapshot of share.sales.orders at version 1")
		f.server.Set(sharinglab.Behavior{})
		f.review("1", "")
		f.compact([]int64{1, 3}, a, b)
		f.commit(f.add(4))
		f.expect(outcome{rows: "3 4"})
		f.commit(f.add(5))
		f.failDownloads(http.StatusServiceUnavailable)
		f.expect(outcome{held: "HTTP 503"})
		f.server.Set(sharinglab.Behavior{})
		f.review("1 3 4", "")
		f.must(os.Remove(f.path(b.Add)))
		f.review("1 4", "VACUUM")
		f.server.Set(sharinglab.Behavior{Oldest: 4})
		f.review("4", "versions 2 to 3 of share.sales.orders")
	})
}
