package arrow_test

import (
	"fmt"
	"log"

	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/arrow"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
)

func Example() {
	decoder, err := arrow.NewDecoder(avro.Format{}, codec.Schema{Text: `{"type": "record", "name": "Visit", "fields": [
		{"name": "id", "type": "long"},
		{"name": "city", "type": ["null", "string"]}]}`})
	if err != nil {
		log.Fatal(err)
	}
	for _, value := range []string{"\x02\x02\x0eHamburg", "\x04\x02\x0aLy", "\x06\x00"} {
		if err := decoder.Append([]byte(value)); err != nil {
			fmt.Println("refused:", err)
		}
	}
	batch, err := decoder.Flush()
	if err != nil {
		log.Fatal(err)
	}
	for i, field := range batch.Schema().Fields() {
		fmt.Println(field.Name, field.Type, batch.Column(i))
	}

	// Output:
	// refused: field city: the value is truncated or does not match its schema
	// id int64 [1 3]
	// city utf8 ["Hamburg" (null)]
	// _extra utf8 [(null) (null)]
}
