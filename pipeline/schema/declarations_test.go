package schema

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

const firstDeclarations = "orders/_declared/visits~00000000/00000001.json"

// declaring returns the Values of a new process, in which the column n is declared.
func declaring(b objstore.Bucket, c Config, name string, options map[string]column.Conversion) *Values {
	declared, err := ParseType(name)
	if err != nil {
		panic(err)
	}
	c.Value.declared, c.Value.conversions = []column.Field{{Name: "n", Type: declared}}, options
	return c.Values(b, "orders")
}

var plainJSON = Config{Value: ValueConfig{Format: "json"}}

func TestEarlierDeclarationAppliesUntilTheRetype(t *testing.T) {
	registry := newShelf()
	registry.schemas[Ref{ID: 1}] = Schema{Avro, codec.Schema{Text: `{"type":"record","name":"R","fields":[{"name":"n","type":"string"}]}`}}
	registry.schemas[Ref{ID: 2}] = Schema{Protobuf, codec.Schema{Text: `syntax = "proto3"; message R { string n = 1; }`}}
	for name, c := range map[string]struct {
		ValueConfig
		value string
	}{
		"extra":    {ValueConfig{Format: "json"}, `{"n":2.5}`},
		"infer":    {ValueConfig{Format: "json", Others: "infer"}, `{"n":2.5}`},
		"ignore":   {ValueConfig{Format: "json", Others: "ignore"}, `{"n":2.5}`},
		"xml":      {ValueConfig{Format: "xml"}, `<r><n>2.5</n></r>`},
		"avro":     {ValueConfig{Registry: "main"}, withID(1, "\x062.5")},
		"protobuf": {ValueConfig{Registry: "main"}, withID(2, "\x00\x0a\x032.5")},
	} {
		for round, want := range map[column.Rounding]string{column.RoundNever: "contract: ", column.RoundNearest: `{"n":3}`} {
			b := storetest.NewFaultBucket()
			expect := func(declared string, round column.Rounding, want string) {
				t.Helper()
				v := declaring(b, Config{Value: c.ValueConfig}, declared, map[string]column.Conversion{"n": {Round: round}})
				if c.Registry != "" {
					v.Source = registry
				}
				if got := decode(t, v.Decoder(false), c.value)[0]; !strings.HasPrefix(got, want) {
					t.Errorf("%s, declared %s: got %s, want %s", name, declared, got, want)
				}
			}
			expect("bigint", round, want)
			expect("decimal(9,2)", column.RoundDown, want)
			expect("double", column.RoundNever, want)
			if err := RetypeColumn(t.Context(), b, "orders", visits, "n", typeOf("double")); err != nil {
				t.Fatal(err)
			}
			expect("double", column.RoundNever, `{"n":2.5}`)
		}
	}
}

func TestEarlierDeclarationKeepsItsLatestNestedOptions(t *testing.T) {
	paris, err := time.LoadLocation("Europe/Paris")
	if err != nil {
		t.Fatal(err)
	}
	const value = `{"n":{"at":[86400,"2026-01-01T12:00:00",""]}}`
	b := storetest.NewFaultBucket()
	decode(t, declaring(b, plainJSON, "struct<at: list<timestamp>>", nil).Decoder(false), value)
	options := map[string]column.Conversion{"n.at.element": {Epoch: time.Second, Zone: paris, EmptyIsNull: true}}
	for _, v := range []*Values{declaring(b, plainJSON, "struct<at: list<timestamp>>", options), declaring(b, plainJSON, "struct<at: list<text>>", nil)} {
		same(t, decode(t, v.Decoder(false), value), `{"n":{"at":["1970-01-02T00:00:00Z","2026-01-01T11:00:00Z",null]}}`)
	}
}

func TestWiderDeclarationAppliesIfTheColumnMayGrow(t *testing.T) {
	for evolve, want := range map[string]string{"add": `{"n":123.50}`, "extra": "contract: "} {
		b, c := storetest.NewFaultBucket(), Config{Value: plainJSON.Value, Evolve: evolve}
		decode(t, declaring(b, c, "decimal(3,2)", nil).Decoder(false), `{"n":1}`)
		if got := decode(t, declaring(b, c, "decimal(9,2)", nil).Decoder(false), `{"n":123.5}`)[0]; !strings.HasPrefix(got, want) {
			t.Errorf("evolve: %s: got %s, want %s", evolve, got, want)
		}
	}
}

func TestDeclarationsAreStoredOnceAndAsDocumented(t *testing.T) {
	b := storetest.NewFaultBucket()
	v := declaring(b, plainJSON, "bigint", map[string]column.Conversion{"n": {Round: column.RoundNearest}})
	decode(t, v.Decoder(false), `{"n":1}`)
	decode(t, v.Decoder(false), `{"n":1}`)
	if entries, err := b.List(t.Context(), "orders/_declared/", "", 0); len(entries) != 1 {
		t.Fatalf("got %d objects (%v), want 1", len(entries), err)
	}
	if page, err := os.ReadFile("../../docs/internals/formats/columns.md"); !strings.Contains(string(page), "\n"+string(b.Get(firstDeclarations))+"\n") {
		t.Errorf("the page (%v) lacks\n%s", err, b.Get(firstDeclarations))
	}
}

func TestCorruptDeclarationsBlock(t *testing.T) {
	b := storetest.NewFaultBucket()
	if err := b.Create(t.Context(), firstDeclarations, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	if got := decode(t, declaring(b, plainJSON, "bigint", nil).Decoder(false), `{"n":1}`)[0]; !strings.HasPrefix(got, "blocked") || !strings.Contains(got, firstDeclarations) {
		t.Errorf("got %s", got)
	}
}

func FuzzDeclarations(f *testing.F) {
	f.Add([]byte(`{"version":1,"sequence":1,"fields":[{"name":"n","type":"list","fields":[{"name":"element","type":"timestamp"}]}],"options":{"n.element":{"zone":"UTC"}}}`))
	f.Fuzz(func(t *testing.T, content []byte) {
		body, err := seal("declarations", json.RawMessage(content))
		if err != nil {
			return
		}
		if d := decodeDeclarations(body); d != nil {
			if again, err := seal("declarations", d.encode()); err != nil || decodeDeclarations(again) == nil {
				t.Errorf("cannot read %s again: %v", again, err)
			}
		}
	})
}
