// Package expect compares what a stream makes of records with what a file expects. It works as the
// stream's sinks do, but connects to nothing.
package expect

import (
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
)

// File is a file of tests. Package config explains the tags.
type File struct {
	Config string            `yaml:"config" example:"twgd.yaml" doc:"Configuration file or directory, relative to this file. -c overrides it."`
	Env    map[string]string `yaml:"env" example:"#{PG_DSN: \"postgres://db/orders\"}" doc:"Values for ${NAME} if the variable is not set, and for ${file:/path} under the key file:/path."`
	Tests  []Test            `yaml:"tests" required:"add at least one" doc:"Test cases. Each starts with a topic without columns."`
}

// Test is some records of one topic, in their order.
type Test struct {
	Name    string   `yaml:"name" required:"set the test name" pattern:"." form:"a string" doc:"Test name."`
	Stream  string   `yaml:"stream" auto:"the only stream" doc:"Stream to test."`
	Records []Record `yaml:"records" required:"add at least one" doc:"Input records, in order."`
}

// Record is a record, and what has to become of it.
type Record struct {
	Value    config.JSON `yaml:"value" doc:"Record value, encoded as JSON or with its Avro or Protobuf schema. Otherwise, a string is used verbatim. null is a tombstone."`
	ValueB64 string      `yaml:"value_b64" pattern:"^[A-Za-z0-9+/]*=*$" form:"base64" doc:"Value in base64, as raw cat prints it. Alternative to value."`
	Schema   string      `yaml:"schema" doc:"Schema file, relative to this file, used instead of the registry. *.avsc is Avro, *.proto or *.proto#shop.Order is Protobuf, and anything else JSON Schema."`

	Key       config.JSON `yaml:"key" doc:"Record key, encoded like value but by decode.key. The default is null."`
	KeyB64    string      `yaml:"key_b64" pattern:"^[A-Za-z0-9+/]*=*$" form:"base64" doc:"Key in base64. Alternative to key."`
	KeySchema string      `yaml:"key_schema" doc:"Like schema, for the key."`

	Row       config.JSON `yaml:"row" doc:"Expected typed row, without metadata columns. Null columns may be omitted."`
	Rejected  string      `yaml:"rejected" doc:"Expected prefix of the reject reason, such as decode or contract. For dq, use tables."`
	Blocked   string      `yaml:"blocked" doc:"Expected substring of the reason for which typed sinks block."`
	Duplicate bool        `yaml:"duplicate" default:"false" doc:"Expect a duplicate of an earlier record. With mode: drop it has no row."`

	Tables map[string]Table `yaml:"tables" doc:"Expected outcomes in derived tables, by table name. Other tables are not checked, and row becomes optional."`

	Line int // in the file
}

// Format describes the file.
var Format = config.Format{File: new(File)}

// Read reads a file of tests.
func Read(name string, data []byte, env func(string) (string, bool)) (*File, error) {
	f := new(File)
	_, err := Format.Load([]config.Text{{Name: name, Data: data}}, env, f, func(d *config.File) {
		for i := range f.Tests {
			for j := range f.Tests[i].Records {
				path := fmt.Sprintf("tests[%d].records[%d]", i, j)
				f.Tests[i].Records[j].Line = d.Line(path)
				f.Tests[i].Records[j].check(d, path)
			}
		}
	})
	return f, err
}

func (r *Record) check(d *config.File, path string) {
	r.checkTables(d, path)
	if d.Noted(path+".value") || d.Noted(path+".value_b64") {
		return
	}
	switch {
	case d.Given(path+".value") && d.Given(path+".value_b64"):
		d.Problem(path+".value_b64", config.Problem{Text: "value and value_b64 are mutually exclusive"})
	case !d.Given(path+".value") && !d.Given(path+".value_b64"):
		d.Problem(path+".value", config.Problem{Text: "missing required key: for a tombstone, use value: null"})
	}
	if d.Given(path+".key") && d.Given(path+".key_b64") {
		d.Problem(path+".key_b64", config.Problem{Text: "key and key_b64 are mutually exclusive"})
	}
	var ends []string
	for _, end := range []string{"row", "rejected", "blocked"} {
		if d.Given(path + "." + end) {
			ends = append(ends, end)
		}
	}
	if len(ends) > 1 {
		d.Problem(path+"."+ends[1], config.Problem{Text: "only one outcome is allowed: " + strings.Join(ends, ", ") + " are given"})
	}
}
