package codec_test

import (
	"errors"
	"fmt"
	"log"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

func Example() {
	// Two versions of a producer write into one topic.
	first := codec.Schema{Text: `{"type": "record", "name": "Visit", "fields": [
		{"name": "id", "type": "int"},
		{"name": "city", "type": "string"}]}`}
	second := codec.Schema{Text: `{"type": "record", "name": "Visit", "fields": [
		{"name": "id", "type": "long"},
		{"name": "minutes", "type": ["null", "double"]},
		{"name": "city", "type": "string"}]}`}

	// The columns grow with each schema.
	format, shape := avro.Format{}, &column.Shape{}
	for _, schema := range []codec.Schema{first, second} {
		fields, err := format.Fields(schema)
		if err != nil {
			log.Fatal(err)
		}
		var misfits []column.Misfit
		if shape, misfits = shape.Grow(fields, column.Rules{}); len(misfits) > 0 {
			log.Print("kept as JSON in the column _extra: ", misfits)
		}
	}

	// Each schema has its program, and all of them append to the same columns.
	older, err := format.Compile(first, shape)
	if err != nil {
		log.Fatal(err)
	}
	newer, err := format.Compile(second, shape)
	if err != nil {
		log.Fatal(err)
	}
	batch := column.NewBatch(shape)
	for _, v := range []struct {
		program codec.Program
		value   string
	}{
		{older, "\x02\x0eHamburg"},
		{newer, "\x04\x02\x00\x00\x00\x00\x00\x00\xf8\x3f\x0aPorto"},
		{newer, "\x06\x00\x0aLy"}, // cut off
		{older, "\x08\x0cGdansk"},
	} {
		err := v.program.Append(batch, []byte(v.value))
		if fault := (*codec.Error)(nil); errors.As(err, &fault) {
			fmt.Println("refused:", fault)
			batch.AppendNull() // so that row i is value i
		} else if err != nil {
			log.Fatal(err)
		}
	}

	// Read row by row, or whole columns.
	for i := range batch.Rows() {
		fmt.Printf("%s\n", batch.Row(i).AppendJSON(nil))
	}
	ids := batch.Column(shape.Index("id"))
	fmt.Println(ids.Type(), ids.Int64s(), ids.Valid())

	// Output:
	// refused: field city: the value is truncated or does not match its schema
	// {"id":1,"city":"Hamburg"}
	// {"id":2,"city":"Porto","minutes":1.5}
	// null
	// {"id":4,"city":"Gdansk"}
	// int64 [1 2 0 4] [1 1 0 1]
}

func Example_json() {
	values := [][]byte{
		[]byte(`{"id": 9007199254740993, "price": 12.5, "zip": "01067", "tags": ["a", "b"]}`),
		[]byte(`{"id": "4", "price": 7, "zip": 20095, "new": true}`),
		[]byte(`{"id": 5, "price": 0.001}`),
	}

	// Two columns are declared, and the first value tells the others.
	format := json.Format{Columns: []column.Field{
		{Name: "id", Type: column.Type{Kind: column.Int64}},
		{Name: "price", Type: column.Type{Kind: column.Decimal, Precision: 12, Scale: 2}},
	}}
	shape, _ := (&column.Shape{}).Grow(format.Infer(values[:1]), column.Rules{Extra: true})
	program, err := format.Compile(codec.Schema{}, shape)
	if err != nil {
		log.Fatal(err)
	}
	batch := column.NewBatch(shape)
	for _, value := range values {
		if err := program.Append(batch, value); err != nil {
			fmt.Println("refused:", err)
			continue
		}
		fmt.Printf("%s\n", batch.Row(batch.Rows()-1).AppendJSON(nil))
	}

	// Output:
	// {"id":9007199254740993,"price":12.50,"zip":"01067","tags":["a", "b"]}
	// {"id":4,"price":7.00,"_extra":{"zip": 20095,"new": true}}
	// refused: field price: cannot convert to decimal(12,2): too many decimal places; declare a wider type and run `twgd apply`, or set the column option round
}
