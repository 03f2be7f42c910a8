package filerows

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet"
	"github.com/apache/arrow-go/v18/parquet/file"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/stream-arrow/twgd/sources/internal/arrowrows"
)

const (
	parquetBatchRows = 1024
	parquetBuffers   = 16 << 20 // for all columns
)

// ParquetOptions say how to read a Parquet file.
type ParquetOptions struct {
	Skip   int64  // rows
	Buffer int    // a good size for one read
	Key    string // the top-level field that becomes the key; may be empty

	// Project, if not nil, returns the schema of the rows, and the function that converts each of the
	// file's batches to it. The batches use Go's memory, so it need not release anything.
	Project func(file *arrow.Schema) (*arrow.Schema, func(arrow.RecordBatch) (arrow.RecordBatch, error), error)
}

// OpenParquet returns the rows of a Parquet file. Here and in the Reader, an error of data is returned
// as it is, and any other as a ContentError.
func OpenParquet(data io.ReaderAt, size int64, o ParquetOptions) (r *Reader, err error) {
	r = &Reader{skip: o.Skip, data: &tracked{data: data}}
	if err := r.openParquet(size, o); err != nil {
		return nil, r.explain(err)
	}
	return r, nil
}

func (r *Reader) openParquet(size int64, o ParquetOptions) (err error) {
	defer Recover(&err)
	mem := new(boundedAllocator)
	props := parquet.NewReaderProperties(mem)
	pf, err := file.NewParquetReader(io.NewSectionReader(r.data, 0, size), file.WithReadProps(props))
	if err != nil {
		return fmt.Errorf("it is not a complete Parquet file: %w", err)
	}
	props.BufferedStreamEnabled = true // otherwise whole row groups are held in memory
	props.BufferSize = max(min(int64(o.Buffer), min(parquetBuffers, size)/int64(max(pf.MetaData().Schema.NumColumns(), 1))), 4<<10)

	groups := []int{}
	for i := range pf.NumRowGroups() {
		if r.total += pf.MetaData().RowGroup(i).NumRows(); r.total <= r.skip {
			r.row = r.total
		} else {
			groups = append(groups, i)
		}
	}
	reader, err := pqarrow.NewFileReader(pf, pqarrow.ArrowReadProperties{BatchSize: parquetBatchRows}, mem)
	if err != nil {
		return fmt.Errorf("reading the Parquet schema: %w", err)
	}
	batches, err := reader.GetRecordReader(context.Background(), nil, groups)
	if err != nil {
		return fmt.Errorf("reading the Parquet columns: %w", err)
	}
	if err = r.encode(batches, o); err != nil {
		batches.Release()
	}
	return err
}

func (r *Reader) encode(batches pqarrow.RecordReader, o ParquetOptions) (err error) {
	schema, project := batches.Schema(), func(b arrow.RecordBatch) (arrow.RecordBatch, error) { return b, nil }
	if o.Project != nil {
		if schema, project, err = o.Project(schema); err != nil {
			return err
		}
	}
	encoder, err := arrowrows.New(schema, o.Key)
	if err != nil {
		return err
	}
	r.release, r.schema = batches.Release, encoder.Schema()
	r.read = func() (*arrowrows.Rows, error) {
		if r.row >= r.total {
			return nil, io.EOF
		}
		batch, err := batches.Read()
		if err == io.EOF {
			return nil, io.ErrUnexpectedEOF
		}
		if err = cmp.Or(err, r.data.failure()); err != nil {
			return nil, err
		}
		if batch, err = project(batch); err != nil {
			return nil, err
		}
		return encoder.Rows(batch)
	}
	return nil
}

// Repeat returns a column of n rows with the only value of one. Its type is RepeatedType.
func Repeat(one arrow.Array, n int) arrow.Array {
	zeros := array.NewData(arrow.PrimitiveTypes.Int8, n, []*memory.Buffer{nil, memory.NewBufferBytes(make([]byte, n))}, nil, 0, 0)
	return array.NewDictionaryArray(RepeatedType(one.DataType()), array.MakeFromData(zeros), one)
}

// RepeatedType returns the type of a column from Repeat. Its Avro schema is that of the value.
func RepeatedType(value arrow.DataType) arrow.DataType {
	return &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int8, ValueType: value}
}

// boundedAllocator keeps a corrupt length from exhausting the memory. Its panic becomes an error.
type boundedAllocator struct{ memory.GoAllocator }

func (a *boundedAllocator) Allocate(size int) []byte {
	checkAllocation(size)
	return a.GoAllocator.Allocate(size)
}

func (a *boundedAllocator) Reallocate(size int, b []byte) []byte {
	checkAllocation(size)
	return a.GoAllocator.Reallocate(size, b)
}

func checkAllocation(size int) {
	if size > MaxBlock {
		panic(fmt.Errorf("a batch needs %d MiB, and the limit is %d MiB; write smaller batches", size>>20, MaxBlock>>20))
	}
}
