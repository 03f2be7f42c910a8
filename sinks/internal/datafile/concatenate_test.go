package datafile

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/compress"
	"github.com/apache/arrow-go/v18/parquet/file"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
	"github.com/stream-arrow/twgd/sinks/internal/parquetfile"
)

// largeRows is how many records of loadedFile make a row group that is not small.
const largeRows = 40

// valueAt returns 64 KiB that compress to little more than their first bytes.
func valueAt(offset int64) []byte {
	sum := sha256.Sum256([]byte{byte(offset)})
	return bytes.Repeat(sum[:], 2<<10)
}

func idAt(offset int64) record.ID {
	return record.NewHasher(record.Partition{Topic: "orders"}).ID(&record.Record{Offset: offset, Timestamp: 1_800_000_000_000 + offset})
}

// loadedFile returns a file with one row group, as a load writes it. It is small enough to stay in memory.
func loadedFile(t *testing.T, from, rows int64) *Spool {
	layout, err := parquetfile.NewLayout(nil, parquetfile.Options{Types: parquetfile.Iceberg})
	if err != nil {
		t.Fatal(err)
	}
	b := &sinks.Batch{Partition: record.Partition{Topic: "orders"}}
	for offset := from; offset < from+rows; offset++ {
		b.Records = append(b.Records, record.Record{Offset: offset, Value: valueAt(offset)})
		b.IDs = append(b.IDs, idAt(offset))
	}
	s := new(Spool)
	w := parquetfile.NewWriter(layout, s, parquetfile.MaxRowGroup, new(parquetfile.Ratio))
	w.Add(b, 0, len(b.Records), nil)
	if _, err := w.Finish(nil); err != nil {
		t.Fatal(err)
	}
	return s
}

func inputOf(t *testing.T, s *Spool) Input {
	f, err := s.Open(t.Context(), "input.parquet")
	if err != nil {
		t.Fatal(err)
	}
	return Input{File: f}
}

func TestMergeKeepsOnlyLargeAndUnchangedRowGroups(t *testing.T) {
	for name, c := range map[string]struct {
		rows, dropped int64
		compression   string
		groups        int
	}{
		"large":         {largeRows, 0, "zstd", 2},
		"small":         {3, 0, "zstd", 1},
		"a dropped row": {largeRows, 1, "zstd", 1},
		"another codec": {largeRows, 0, "snappy", 1},
	} {
		inputs := []Input{inputOf(t, loadedFile(t, 0, c.rows)), inputOf(t, loadedFile(t, c.rows, c.rows))}
		inputs[0].Route = append(slices.Repeat([]int32{Drop}, int(c.dropped)), make([]int32, c.rows-c.dropped)...)
		next, groups := c.dropped, 0
		err := Rewriter{Compression: c.compression, Dir: t.TempDir()}.Rewrite(t.Context(), inputs, 1, func(_ int, s *Spool) error {
			return inputOf(t, s).File.Groups(func(g *file.RowGroupReader) error {
				groups++
				values, err := parquetfile.ReadNamed[parquet.ByteArray](g, "__kafka_value")
				if err != nil {
					return err
				}
				rows, err := parquetfile.GroupOffsets(g, &record.Partition{Topic: "orders"})
				for _, row := range rows {
					if row.Offset == next && bytes.Equal(values.Values[row.Index], valueAt(next)) {
						next++
					}
				}
				return err
			})
		})
		if err != nil || next != 2*c.rows || groups != c.groups {
			t.Errorf("%s: %d row groups are right up to offset %d: %v", name, groups, next, err)
		}
	}
}

func TestMergeOfAnEarlierReleasesFilesNamesCalendarAndVersion(t *testing.T) {
	for rows, groups := range map[int64]int{largeRows: 2, 3: 1} {
		var inputs []Input
		for _, from := range []int64{0, rows} {
			earlier := loadedFile(t, from, rows)
			footer := inputOf(t, earlier).File.MetaData()
			footer.CreatedBy = new("twgd")
			footer.FileMetaData.KeyValueMetadata = nil
			if err := earlier.writeFooter(earlier.Tell(), footer); err != nil {
				t.Fatal(err)
			}
			inputs = append(inputs, inputOf(t, earlier))
		}
		err := Rewriter{Compression: "zstd", Dir: t.TempDir()}.Rewrite(t.Context(), inputs, 1, func(_ int, s *Spool) error {
			footer := inputOf(t, s).File.MetaData()
			keys := footer.KeyValueMetadata()
			got := fmt.Sprintf("%d %s %s %s", len(footer.RowGroups), keys.Keys(), keys.Values(), footer.GetCreatedBy())
			if want := fmt.Sprint(groups, " [org.apache.spark.version] [3.0.0] twgd version unknown"); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// withUncompressedIDs returns a copy of a file whose ids are stored as in release 0.5.0.
func withUncompressedIDs(t *testing.T, s *Spool) *Spool {
	in := inputOf(t, s)
	rows := part{Input: &in, route: make([]int32, in.File.NumRows())}
	p := pass{Rewriter: Rewriter{Compression: "zstd"}, layout: unchanged(in.File.MetaData().Schema),
		options: []parquet.WriterProperty{parquet.WithCompressionFor(mapping.RecordID, compress.Codecs.Uncompressed)}}
	copied := new(Spool)
	err := p.run(t.Context(), []part{rows}, func(_ int, out *Spool) error {
		return copied.Download(t.Context(), out, "", out.Tell())
	})
	if err != nil {
		t.Fatal(err)
	}
	return copied
}

func TestMergeKeepsCompressedAndUncompressedIDs(t *testing.T) {
	for rows, want := range map[int64]string{2 * largeRows: "[UNCOMPRESSED ZSTD]", 3: "[ZSTD]"} {
		inputs := []Input{inputOf(t, withUncompressedIDs(t, loadedFile(t, 0, rows))), inputOf(t, loadedFile(t, rows, rows))}
		var ids []record.ID
		var codecs []compress.Compression
		err := Rewriter{Compression: "zstd", Dir: t.TempDir()}.Rewrite(t.Context(), inputs, 1, func(_ int, s *Spool) error {
			return inputOf(t, s).File.Groups(func(g *file.RowGroupReader) error {
				chunk, err := g.MetaData().ColumnChunk(parquetfile.ColID)
				if err != nil {
					return err
				}
				codecs = append(codecs, chunk.Compression())
				more, err := RecordIDs(g, parquetfile.ColID)
				ids = append(ids, more...)
				return err
			})
		})
		if err != nil || fmt.Sprint(codecs) != want || int64(len(ids)) != 2*rows {
			t.Fatalf("two files of %d rows: %d ids with the codecs %v, want %s: %v", rows, len(ids), codecs, want, err)
		}
		for offset, id := range ids {
			if id != idAt(int64(offset)) {
				t.Errorf("the id of offset %d is %v", offset, id)
			}
		}
	}
}

func TestRowGroupsAreCombinedOnlyUpToTheLimitOfCells(t *testing.T) {
	in := inputOf(t, loadedFile(t, 0, 1))
	footer := in.File.MetaData()
	limit := int64(parquetfile.MaxCells / footer.Schema.NumColumns())
	for rows, want := range map[int64]int{1: 4, limit / 3: 3, limit: 1, 2 * limit: 1} {
		footer.RowGroups[0].NumRows = rows
		if got := partsToCombine(slices.Repeat([]part{{Input: &in}}, 4)); got != want {
			t.Errorf("of four row groups with %d rows, %d are combined, want %d", rows, got, want)
		}
	}
}

func TestMergeRefusesAPageWithAWrongChecksum(t *testing.T) {
	for _, content := range [][]byte{valueAt(largeRows)[:16], []byte("orders")} { // in a data page, and in a dictionary
		damaged := loadedFile(t, largeRows, largeRows)
		damaged.pending[bytes.Index(damaged.pending, content)]++
		inputs := []Input{inputOf(t, loadedFile(t, 0, largeRows)), inputOf(t, damaged)}
		err := Rewriter{Compression: "zstd"}.Rewrite(t.Context(), inputs, 1, func(int, *Spool) error { return nil })
		if !parquetfile.Unreadable(err) || !strings.Contains(err.Error(), "input.parquet is corrupt") {
			t.Errorf("with a changed byte in %q: %v", content, err)
		}
	}
}
