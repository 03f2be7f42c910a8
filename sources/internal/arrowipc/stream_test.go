package arrowipc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/pushtest"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

const limit = 64 << 10

var compressions = map[string][]ipc.Option{"none": nil, "lz4": {ipc.WithLZ4()}, "zstd": {ipc.WithZstd()}}

func read(data []byte, key string) (records []sources.Record, err error) {
	opt := Options{Limit: limit, Key: key, Schemas: NewSchemas(new(sourcetest.Services).Deps())}
	err = ReadAll(context.Background(), data, opt, func(r sources.Record) error {
		if records = append(records, r); len(records) > 100 {
			return errors.New("too many rows")
		}
		return nil
	})
	return records, err
}

var words = &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int8, ValueType: arrow.BinaryTypes.String}

func mixed(rows string) arrow.RecordBatch {
	metadata := arrow.NewMetadata([]string{"k"}, []string{"v"})
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{
		{Name: "word", Type: words, Nullable: true, Metadata: metadata},
		{Name: "view", Type: arrow.BinaryTypes.StringView, Nullable: true},
		{Name: "times", Type: arrow.ListOf(arrow.FixedWidthTypes.Timestamp_ms), Nullable: true},
	}, &metadata), strings.NewReader(rows))
	if err != nil {
		panic(err)
	}
	return batch
}

// sample has a dictionary with a delta, views and a list.
func sample(options []ipc.Option) []byte {
	return pushtest.Stream(append(options, ipc.WithDictionaryDeltas(true)),
		mixed(`[{"word":"a","view":"more than twelve bytes","times":[1,null]}]`), mixed(`[{"word":"a"},{"word":"b"}]`))
}

func TestRows(t *testing.T) {
	want := []string{"a \x02\x02a\x02\x2cmore than twelve bytes\x02\x04\x02\x02\x00\x00", "a \x02\x02a\x00\x00", "b \x02\x02b\x00\x00"}
	for name, options := range compressions {
		records, err := read(sample(options), "word")
		var got []string
		for _, r := range records {
			got = append(got, fmt.Sprintf("%s %s", r.Key, r.Value))
		}
		if err != nil || !slices.Equal(got, want) || records[2].Header("__value_schema_id") == nil {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
	}
}

func TestSizesAfterDecompressionAreLimited(t *testing.T) {
	for _, name := range []string{"lz4", "zstd"} {
		data := pushtest.Stream(compressions[name], pushtest.Batch(strings.Repeat("x", limit/2), 1, 2, 3))
		if _, err := read(data, ""); len(data) > limit || !errors.Is(err, ErrTooLarge) {
			t.Errorf("%s: %d bytes gave %v", name, len(data), err)
		}
	}
}

func TestDictionariesAreLimitedWhileTheyAreInUse(t *testing.T) {
	row := func(letter string) string { return `{"word":"` + strings.Repeat(letter, limit/3) + `"}` }
	a, b, c := row("a"), row("b"), row("c")
	if records, err := read(pushtest.Stream(nil, mixed("["+a+"]"), mixed("["+b+"]"), mixed("["+c+"]"), mixed("["+a+"]")), ""); len(records) != 4 {
		t.Errorf("replaced dictionaries: %d records, %v", len(records), err)
	}
	growing := pushtest.Stream([]ipc.Option{ipc.WithDictionaryDeltas(true)}, mixed("["+a+"]"), mixed("["+a+","+b+"]"), mixed("["+a+","+b+","+c+"]"))
	if _, err := read(growing, ""); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a growing dictionary: %v", err)
	}
}

func TestErrors(t *testing.T) {
	good := pushtest.Stream(nil, pushtest.Batch("x", 1))
	_, _, afterSchema, _ := cutMessage(good)
	for want, data := range map[string][]byte{
		"message 1: truncated":           nil,
		"message 1: truncated, or not":   []byte(`{"id":1}`),
		"message 2: truncated":           good[:len(good)-12],
		"message 3: data follows":        slices.Concat(good, good),
		"does not begin with a schema":   afterSchema,
		"message 3: expected a record":   slices.Concat(good[:len(good)-8], good),
		"this is an Arrow file":          []byte("ARROW1\x00\x00"),
		`the schema has no field "id", `: sample(nil),
	} {
		if _, err := read(data, "id"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// readBounded fails if reading allocates much more than the decompressors' buffers.
func readBounded(t *testing.T, data []byte) error {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := read(data, "")
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 64<<20+100*uint64(len(data)) {
		t.Fatalf("allocated %d bytes for %x", allocated, data)
	}
	return err
}

func TestAHugeNumberAnywhereIsHarmless(t *testing.T) {
	for name, options := range compressions {
		good, refused := sample(options), 0
		for at := 0; at+4 <= len(good); at += 4 {
			data := bytes.Clone(good)
			le.PutUint32(data[at:], 0x7ffffff0)
			if readBounded(t, data) != nil {
				refused++
			}
		}
		if refused < 100 {
			t.Errorf("%s: only %d corrupt streams were refused", name, refused)
		}
	}
}

func FuzzReadAll(f *testing.F) {
	for _, options := range compressions {
		f.Add(sample(options))
	}
	f.Fuzz(func(t *testing.T, data []byte) { _ = readBounded(t, data) })
}
