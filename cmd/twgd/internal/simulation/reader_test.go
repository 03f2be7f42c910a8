package simulation

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"
	"github.com/klauspost/compress/zstd"
	"github.com/twmb/avro/ocf"

	"github.com/stream-arrow/twgd/internal/format/deltavector"
)

// reader decodes the store's objects with other people's libraries. Only the names of deletion vectors
// are decoded by twgd's code. The store must not change during a call.
type reader struct {
	store   *store
	catalog *restCatalog
	codec   ocf.Codec
	objects map[*byte]*contents // by the first byte of the body, which the store never modifies
	logs    map[table]*deltaLog

	onlyRows bool // contents have no ids and no personal data, which are expensive to find
}

// contents is what an object holds.
type contents struct {
	rows     []row         // of a Parquet file
	deletes  []position    // of an Iceberg delete file
	files    []icebergFile // of an Iceberg manifest list or manifest
	ids      []int         // of the records whose JSON it has
	personal []string      // the people and addresses in it
}

func newReader(s *store, c *restCatalog) *reader {
	codec := ocf.NopCloser(ocf.MustZstdCodec(nil, []zstd.DOption{zstd.WithDecoderConcurrency(1)}))
	return &reader{store: s, catalog: c, codec: codec, objects: map[*byte]*contents{}, logs: map[table]*deltaLog{}}
}

var (
	recordID     = regexp.MustCompile(`\{"id":(\d+),"person"`)
	personalData = regexp.MustCompile(`person\d{5}(\.\w+@example\.com)?`)
)

// read returns nil if the object does not exist or is empty.
func (r *reader) read(key string) *contents {
	body := r.store.objects.Get(key)
	if len(body) == 0 {
		return nil
	}
	if c := r.objects[&body[0]]; c != nil {
		return c
	}
	c := &contents{}
	text := bytes.NewBuffer(bytes.Clone(body)) // headers and statistics count too
	switch {
	case bytes.HasPrefix(body, []byte("PAR1")):
		c.rows, c.deletes = readParquet(key, body, text)
	case bytes.HasPrefix(body, []byte("Obj\x01")):
		c.files = r.readAvro(body, text)
	}
	r.objects[&body[0]] = c
	if r.onlyRows {
		return c
	}
	for _, match := range recordID.FindAllSubmatch(text.Bytes()[len(body):], -1) {
		c.ids = append(c.ids, must(strconv.Atoi(string(match[1]))))
	}
	for _, match := range personalData.FindAll(text.Bytes(), -1) {
		c.personal = append(c.personal, string(match), string(match[:len("person00000")]))
	}
	slices.Sort(c.personal)
	c.personal = slices.Compact(c.personal)
	return c
}

// readAvro writes all values to text. If the body is an Iceberg manifest or a list of them, it returns the live files.
func (r *reader) readAvro(body []byte, text io.Writer) (files []icebergFile) {
	file := must(ocf.NewReader(bytes.NewReader(body), ocf.WithCodec(r.codec)))
	defer file.Close()
	for {
		var fields map[string]any
		err := file.Decode(&fields)
		if errors.Is(err, io.EOF) {
			return files
		}
		check(err)
		fmt.Fprintf(text, "%s\n", fields)
		if f, ok := liveFile(fields); ok {
			files = append(files, f)
		}
	}
}

var typeNames = map[arrow.Type]string{arrow.INT64: "bigint", arrow.FLOAT64: "double", arrow.STRING: "text"}

// readParquet also writes the values of all columns to text. deletes has a meaning only for an Iceberg delete file.
func readParquet(key string, body []byte, text io.Writer) (rows []row, deletes []position) {
	t := must(pqarrow.ReadTable(context.Background(), bytes.NewReader(body), nil, pqarrow.ArrowReadProperties{}, memory.DefaultAllocator))
	rows = slices.Repeat([]row{{id: -1, file: key}}, int(t.NumRows()))
	if len(rows) == 0 {
		return nil, nil
	}
	if t.Schema().HasField("file_path") {
		deletes = make([]position, len(rows))
	}
	for i, field := range t.Schema().Fields() {
		values := must(array.Concatenate(t.Column(i).Data().Chunks(), memory.DefaultAllocator))
		fmt.Fprintln(text, values)
		for j := range rows {
			switch r := &rows[j]; field.Name {
			case "id":
				r.id = number(values.ValueStr(j))
			case "points":
				r.points = number(values.ValueStr(j))
			case "file_path":
				deletes[j].file = keyOf(values.ValueStr(j))
			case "pos":
				deletes[j].row = number(values.ValueStr(j))
			case "person":
				r.person = values.ValueStr(j)
			case "email":
				r.email = values.ValueStr(j)
			case "qty":
				r.qty, r.qtyType = values.ValueStr(j), cmp.Or(typeNames[field.Type.ID()], field.Type.String())
			}
		}
	}
	return rows, deletes
}

// number returns -1 for a null.
func number(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		return -1
	}
	return n
}

// rows returns what a query of the table would.
func (r *reader) rows(t table) (rows []row, err error) {
	switch t.Format {
	case delta:
		return r.deltaRows(t)
	case iceberg:
		return r.icebergRows(t)
	}
	for _, key := range r.parquetFiles(t) {
		rows = append(rows, r.read(key).rows...)
	}
	return rows, nil
}

func (r *reader) parquetFiles(t table) (keys []string) {
	for _, e := range r.store.list(t.Folder()) {
		if strings.HasSuffix(e.Key, ".parquet") {
			keys = append(keys, e.Key)
		}
	}
	return keys
}

// deltaLog is the state of a Delta table before a version.
type deltaLog struct {
	version int
	files   map[deltaFile]bool
}

// deltaFile has the fields that identify a file in the actions add and remove.
type deltaFile struct {
	Path           string
	DeletionVector struct {
		StorageType, PathOrInlineDv string
		Offset, SizeInBytes         int
	}
}

func (r *reader) deltaRows(t table) (rows []row, err error) {
	log := cmp.Or(r.logs[t], &deltaLog{files: map[deltaFile]bool{}})
	r.logs[t] = log
	if log.version == 0 && r.store.commit(t.Folder(), 0) == nil {
		// If a commit lands just after its table was deleted, the log has no beginning. Its repair is an entry that adds all
		// files, with a checkpoint from which readers start.
		log.version = r.store.firstCheckpoint(t.Folder())
	}
	for ; r.store.commit(t.Folder(), log.version) != nil; log.version++ {
		for line := range bytes.Lines(r.store.commit(t.Folder(), log.version)) {
			var action struct{ Add, Remove *deltaFile }
			check(json.Unmarshal(line, &action))
			if action.Add != nil {
				log.files[*action.Add] = true
			} else if action.Remove != nil {
				delete(log.files, *action.Remove)
			}
		}
	}
	for _, file := range slices.SortedFunc(maps.Keys(log.files), func(a, b deltaFile) int { return strings.Compare(a.Path, b.Path) }) {
		data := r.read(t.Folder() + must(url.PathUnescape(file.Path)))
		deleted := r.deletedRows(t, file)
		if data == nil || deleted == nil {
			return nil, fmt.Errorf("version %d of %v needs %+v, which does not exist", log.version-1, t, file)
		}
		for i, one := range data.rows {
			if !deleted.ContainsInt(i) {
				rows = append(rows, one)
			}
		}
	}
	return rows, nil
}

// deletedRows returns nil if the file of the deletion vector does not exist.
func (r *reader) deletedRows(t table, file deltaFile) *roaring64.Bitmap {
	const sizeBytes, magicBytes = 4, 4
	deleted, vector := roaring64.New(), file.DeletionVector
	switch vector.StorageType {
	case "":
	case "i":
		check(deleted.UnmarshalBinary(must(deltavector.Inline(vector.PathOrInlineDv, int64(vector.SizeInBytes)))[magicBytes:]))
	default:
		body := r.store.objects.Get(t.Folder() + must(deltavector.Path(vector.PathOrInlineDv)))
		if body == nil {
			return nil
		}
		check(deleted.UnmarshalBinary(body[vector.Offset+sizeBytes:][magicBytes:vector.SizeInBytes]))
	}
	return deleted
}
