package format

import (
	"bytes"
	"encoding/json"
	"io"
)

// Header returns the column names of a CSV file, and otherwise nothing.
func Header(d Decoder) []string { return layoutOf(d).Names() }

// Columns returns the fields that all rows of a file have, according to its header or its schema.
// It returns nothing for JSON and XML.
func Columns(d Decoder) []string {
	names := Header(d)
	var schema struct{ Fields []struct{ Name string } }
	_ = json.Unmarshal([]byte(d.Schema()), &schema) // only the schema of a record has fields
	for _, f := range schema.Fields {
		names = append(names, f.Name)
	}
	return names
}

// Beginning returns the first text of a file, without compression, UTF-16, a byte order mark or surrounding white space.
func Beginning(f File, o Options) ([]byte, error) {
	c, err := inspect(f)
	if err != nil {
		return nil, err
	}
	r, _ := c.encoding(o).Narrow(bytes.NewReader(c.head))
	head, _ := io.ReadAll(r) // the sample may end inside a character
	return bytes.TrimSpace(bytes.TrimPrefix(head, []byte("\ufeff"))), nil
}
