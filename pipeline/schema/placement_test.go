package schema

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math/big"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/sinks"
)

func inferring() *Values {
	return (&Config{Value: ValueConfig{Format: "json", Others: "infer"}}).Values(storetest.NewFaultBucket(), "orders")
}

func withID(id byte, payload string) string { return string([]byte{0, 0, 0, 0, id}) + payload }

// Random batch boundaries and restarts change no value: each number is in its column, exactly.
func TestInferenceIgnoresBatchBoundaries(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 1))
		values := []string{`{"discount":0,"id":1,"n":1}`, `{"discount":2.5,"id":9007199254740993,"n":18446744073709551615}`}
		for range 20 {
			price := fmt.Sprint(r.IntN(100)-50) + []string{"", ".99", ".5", "e2"}[r.IntN(4)]
			values = append(values, fmt.Sprintf(`{"price%d":%s,"n%d":%d}`, r.IntN(4), price, r.IntN(4), r.Uint64()>>r.IntN(64)))
		}
		v := inferring()
		d := v.Decoder(false)
		for len(values) > 0 {
			n := 1 + r.IntN(min(len(values), 5))
			for i, row := range decode(t, d, values[:n]...) {
				if got, want := numbersOf(row), numbersOf(values[i]); got != want {
					t.Fatalf("seed %d: %s became %s", seed, values[i], row)
				}
			}
			if values = values[n:]; r.IntN(3) == 0 {
				d = v.Decoder(false)
			}
		}
	}
}

func numbersOf(object string) string {
	numbers := map[string]*big.Rat{}
	for name, value := range json.Members([]byte(object)) {
		numbers[string(name)], _ = new(big.Rat).SetString(string(value))
	}
	return fmt.Sprint(numbers)
}

func TestColumnLimitIsAnEventAndCounted(t *testing.T) {
	var log bytes.Buffer
	v := inferring()
	v.MaxColumns, v.Log = 3, slog.New(slog.NewTextHandler(&log, nil))
	d := v.Decoder(false)
	decode(t, d, `{"a":1,"b":2}`)
	same(t, decode(t, d, `{"total":5}`, `{"total":6,"a":"x"}`), `{"_extra":{"total":5}}`, `{"_extra":{"total":6,"a":"x"}}`)
	if got := d.Misfits(); !slices.Equal(got, []sinks.Misfit{{Topic: "visits", Field: "total", Values: 2}, {Topic: "visits", Field: "a", Values: 1}}) {
		t.Errorf("misfits: %+v", got)
	}
	if strings.Count(log.String(), "decode.max_columns is raised\" topic=visits field=total") != 1 {
		t.Errorf("log: %s", &log)
	}
	v.MaxColumns = 4
	same(t, decode(t, v.Decoder(false), `{"total":5}`), `{"total":5}`)
}

func TestJSONSchemaProperties(t *testing.T) {
	s := newShelf()
	s.schemas[Ref{ID: 1}] = Schema{JSON, codec.Schema{Text: `{"properties": {"id": {"type": "integer"}, "total": {"type": "number"}, "city": {"type": "string"}}}`}}
	for others, want := range map[json.Others]string{
		json.Extra:  `{"total":2.50,"id":1,"city":"Bonn","_extra":{"new":true}}`,
		json.Infer:  `{"total":2.50,"id":1,"city":"Bonn","new":true}`,
		json.Ignore: `{"total":2.50}`,
	} {
		v := registryValues(storetest.NewFaultBucket(), s)
		v.Others, v.Columns = others, []column.Field{{Name: "total", Type: typeOf("decimal(9,2)")}}
		d := v.Decoder(false)
		same(t, decode(t, d, withID(1, `{"id":1,"total":2.5,"city":"Bonn","new":true}`)), want)
		if got := d.Misfits(); got != nil {
			t.Errorf("misfits: %+v", got)
		}
	}
}

// As for an inferred column, or one of release 0.3.0.
func TestDeclarationWithoutAnEarlierOneRejectsNothing(t *testing.T) {
	for _, others := range []string{"extra", "ignore"} {
		b := storetest.NewFaultBucket()
		c := &Config{Value: ValueConfig{Format: "json", Others: others, declared: []column.Field{{Name: "n", Type: typeOf("bigint")}}}}
		decode(t, c.Values(b, "orders").Decoder(false), `{"n":0}`)
		if err := b.Delete(t.Context(), firstDeclarations); err != nil {
			t.Fatal(err)
		}
		c.Value.declared[0].Type = typeOf("decimal(9,2)")
		d := c.Values(b, "orders").Decoder(false)
		if got := decode(t, d, `{"n":2.5}`)[0]; got != `{"_extra":{"n":2.5}}` || len(d.Misfits()) != 1 {
			t.Errorf("others: %s: the value was not kept and counted: %s", others, got)
		}
		found, err := c.Ineffective(t.Context(), b, "orders")
		if err != nil {
			t.Fatal(err)
		}
		same(t, found, "topic visits: column n is bigint, declared decimal(9,2)")
	}
}

// contexts is a registry with schemas by subject. The default context has the subject "".
type contexts map[string]map[uint32]string

func (c contexts) Schema(ctx context.Context, ref Ref) (Schema, error) {
	return c.SchemaIn(ctx, "", ref)
}

func (c contexts) HasSubject(_ context.Context, subject string) bool { return c[subject] != nil }

func (c contexts) SchemaIn(_ context.Context, subject string, ref Ref) (Schema, error) {
	for _, s := range []string{subject, ""} {
		if text, ok := c[s][ref.ID]; ok {
			return Schema{Avro, codec.Schema{Text: text}}, nil
		}
	}
	return Schema{}, errAway
}

func oneField(name, field string) string {
	return fmt.Sprintf(`{"type": "record", "name": %q, "fields": [{"name": %q, "type": "long"}]}`, name, field)
}

func TestIDsBelongToSubjects(t *testing.T) {
	user, order, value := oneField("Visit", "user_id"), oneField("Order", "cents"), withID(1, "\x54")
	registry, gone := contexts{"": {1: user}, "visits-value": {1: order}}, contexts{}
	b := storetest.NewFaultBucket()
	row := func(s Source) []string { return decode(t, registryValues(b, s).Decoder(false), value) }
	blocks := func(s Source, key string) {
		t.Helper()
		if got := row(s)[0]; !strings.HasPrefix(got, "blocked: ") || !strings.Contains(got, key) {
			t.Errorf("with a rebuilt registry: %s", got)
		}
	}
	same(t, row(registry), `{"cents":42}`)
	same(t, row(gone), `{"cents":42}`)
	same(t, row(contexts{"": {1: strings.ReplaceAll(order, " ", "")}}), `{"cents":42}`)
	blocks(contexts{"": {1: user}}, "orders/_schemas/main/subjects/visits-value/1.json")
	if s, err := lookup(t.Context(), NewKept(b, "orders", "main", gone), "other-value", Ref{ID: 1}); err == nil {
		t.Errorf("another subject got %s", s.Text)
	}

	b = storetest.NewFaultBucket() // with a copy that was fetched without a subject
	if _, err := NewKept(b, "orders", "main", registry).Schema(t.Context(), Ref{ID: 1}); err != nil {
		t.Fatal(err)
	}
	same(t, row(gone), `{"user_id":42}`)
	blocks(contexts{"": {1: order}}, "orders/_schemas/main/1.json")
	same(t, row(registry), `{"cents":42}`)
}

func TestRecordTypeColumn(t *testing.T) {
	registry := contexts{"": {1: oneField("Placed", "id"), 2: oneField("Cancelled", "id")}}
	f := func(mode string, want ...string) {
		t.Helper()
		v := registryValues(storetest.NewFaultBucket(), registry)
		v.RecordType = mode
		same(t, append(decode(t, v.Decoder(false), withID(1, "\x02")), decode(t, v.Decoder(false), withID(2, "\x02"))...), want...)
	}
	const placed, cancelled = `{"id":1,"_type":"Placed"}`, `{"id":1,"_type":"Cancelled"}`
	f("never", `{"id":1}`, `{"id":1}`)
	f("always", placed, cancelled)
	f("auto", `{"id":1}`, cancelled)
	registry["visits-Placed"] = registry[""]
	f("auto", placed, cancelled)
}

func TestConfluentFrames(t *testing.T) {
	s := newShelf()
	s.schemas[Ref{ID: 1}] = Schema{Avro, codec.Schema{Text: `"bytes"`}}
	values := []string{withID(1, "hello world"), withID(1, "\x06abc"), "\x01" + string(guid[:]) + "\x02\x06Ulm"}
	want := []string{`{"value":"aGVsbG8gd29ybGQ="}`, `{"value":"BmFiYw=="}`, `{"id":1,"city":"Ulm"}`}
	same(t, decode(t, registryValues(storetest.NewFaultBucket(), s).Decoder(false), values...), want...)
	for i, v := range values {
		got, err := NewDecoder(s, time.Minute).JSON(t.Context(), &record.Record{Value: []byte(v), Headers: []record.Header{{Key: header}}})
		if err != nil || string(got) != want[i] {
			t.Errorf("%q with a null header: got %s, %v", v, got, err)
		}
	}
}
