package schema

import (
	"bytes"
	"compress/zlib"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/sinks"
)

// protoRegistry has one Protobuf file, with the id 7 or a GUID that ends in 7.
type protoRegistry struct{}

var protoFile = Schema{Protobuf, codec.Schema{References: []string{`syntax = "proto3"; message Tag { string t = 1; }`},
	Text: `syntax = "proto3"; package p; import "tag.proto"; message Z { int32 z = 1; } message A { int32 a = 1; message B { Tag b = 1; } }`}}

func (protoRegistry) Schema(_ context.Context, ref Ref) (Schema, error) {
	if ref != (Ref{ID: 7}) && ref != (Ref{GUID: [16]byte{15: 7}}) {
		return Schema{}, ErrUnknown
	}
	return protoFile, nil
}

// readers decodes records as sinks, commands and the audit do.
type readers struct {
	batches  *BatchDecoder
	single   *Decoder
	unframer *Unframer
}

func newReaders(t testing.TB, f Frame) readers {
	bucket, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { bucket.Close() })
	v := &Values{Bucket: bucket, Stream: "s", Registry: "main", Source: NewKept(bucket, "s", "main", protoRegistry{}), Frame: f}
	single := NewDecoder(protoRegistry{}, time.Minute)
	single.frame = f
	return readers{v.Decoder(false), single, v.Unframer()}
}

// read returns the row of a record, or why it is refused. All readers must agree.
func (r readers) read(t *testing.T, value string, headers ...record.Header) string {
	t.Helper()
	b := &sinks.Batch{Partition: visits, Records: []record.Record{{Value: append([]byte{}, value...), Headers: headers}}}
	rows, refused, ok := r.batches.Decode(b)
	for ; !ok; rows, refused, ok = r.batches.Decode(b) {
		if err := r.batches.Prepare(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	shown, err := r.single.JSON(t.Context(), &b.Records[0])
	if len(refused) > 0 {
		if !errors.As(err, new(*Refusal)) {
			t.Errorf("sinks refuse %q with %s, and commands show %s, %v", value, refused[0].Detail, shown, err)
		}
		return refused[0].Detail
	}
	s, _, errAudit := r.unframer.SchemaOf(t.Context(), visits.Topic, &b.Records[0])
	if row := rows.Row(0).AppendJSON(nil); !sameMembers(row, shown) || errAudit != nil {
		t.Errorf("%q has the row %s; commands show %s, %v; the audit gets %v", value, row, shown, err, errAudit)
	}
	return s.Message + " " + string(shown)
}

// sameMembers reports whether two JSON objects differ at most in the order of their members.
func sameMembers(a, b []byte) bool {
	var x, y map[string]json.RawMessage
	return json.Unmarshal(a, &x) == nil && json.Unmarshal(b, &y) == nil && reflect.DeepEqual(x, y)
}

func deflate(value string) string {
	var b bytes.Buffer
	w := zlib.NewWriter(&b)
	w.Write([]byte(value))
	w.Close()
	return b.String()
}

const (
	id7   = "\x00\x00\x00\x00\x07"
	long7 = "\x00\x00\x00\x00\x00\x00\x00\x07"
	guid7 = "\x00\x00\x00\x00\x00\x00\x00\x00" + long7
)

func TestConfluentMessageIndexes(t *testing.T) {
	r := newReaders(t, Frame{})
	same(t, []string{
		r.read(t, id7+"\x00\x08\x01"),
		r.read(t, id7+"\x02\x00"),
		r.read(t, "\x01"+guid7+"\x02\x02\x08\x02"),
		r.read(t, id7+"\x04\x02\x00\x0a\x03\x0a\x01x"),
		r.read(t, "\x08\x03", record.Header{Key: header, Value: []byte("\x01" + guid7 + "\x02\x02")}),
		r.read(t, id7+"\x02\x04"),
		r.read(t, id7+"\x01\x01"),
		newReaders(t, Frame{UnsignedIndexes: true}).read(t, id7+"\x01\x01"),
	}, `p.Z {"z":1}`, `p.Z {"z":0}`, `p.A {"a":2}`, `p.A.B {"b":{"t":"x"}}`, `p.A {"a":3}`, "schema 7: message type not found",
		"schema 7: invalid Protobuf message indexes; check the registry's confluent.indexes", `p.A {"a":0}`)
}

// A batch keeps its columns in the order in which they first appeared.
func TestReadersAgreeAfterAnotherMessageType(t *testing.T) {
	r := newReaders(t, Frame{})
	same(t, []string{
		r.read(t, id7+"\x02\x02\x30\x01"),
		r.read(t, id7+"\x00\x30\x01"),
	}, `p.A {"a":0,"_extra":{"@unknown":["p.A:6"]}}`, `p.Z {"z":0,"_extra":{"@unknown":["p.Z:6"]}}`)
}

func TestGlueFrame(t *testing.T) {
	r := newReaders(t, Frame{Kind: GlueFrame})
	same(t, []string{
		r.read(t, "\x03\x00"+guid7+"\x00\x08\x01"),
		r.read(t, "\x03\x05"+guid7+deflate("\x02\x08\x01")),
		r.read(t, "\x03\x05"+guid7+deflate("\x02\x08\x01")[:9]),
		r.read(t, "\x03\x05"+guid7+deflate(strings.Repeat("\x00", MaxInflated+1))),
		r.read(t, "\x03\x01"+guid7),
		r.read(t, id7),
	}, `p.A {"a":1}`, `p.Z {"z":1}`, "the compressed value is corrupt", "the compressed value expands to more than 16 MiB",
		"unknown compression in AWS Glue's frame", "missing schema id: the first byte is 00, and AWS Glue's frame starts with 03")
}

func TestApicurioFrame(t *testing.T) {
	r := newReaders(t, Frame{Kind: ApicurioFrame})
	id, name := record.Header{Key: apicurioGlobalID, Value: []byte(long7)}, record.Header{Key: apicurioTypeName, Value: []byte("A")}
	same(t, []string{
		r.read(t, "\x00"+long7+"\x03\x0a\x01Z\x08\x01"),
		r.read(t, "\x08\x01", id, name),
		r.read(t, "\x08\x01", id),
		r.read(t, "\x08\x01", record.Header{Key: apicurioContentID, Value: []byte(long7)}),
		r.read(t, id7+"\x03\x0a\x01Z"),
		newReaders(t, Frame{Kind: ApicurioFrame, ShortIDs: true}).read(t, id7+"\x03\x0a\x01Z"),
	}, `p.Z {"z":1}`, `p.A {"a":1}`, "schema 7: the record does not name its Protobuf message type",
		"the record has the header apicurio.value.contentId instead of apicurio.value.globalId; change the registry's apicurio.ids",
		"the value has no valid schema id of 8 bytes; check the registry's apicurio.id_bytes", `p.Z {"z":0}`)
}

var frames = []Frame{{}, {UnsignedIndexes: true}, {Kind: GlueFrame}, {Kind: ApicurioFrame}, {Kind: ApicurioFrame, ShortIDs: true}}

func wrapped(t testing.TB, f Frame) []byte {
	s := protoFile
	s.Message = "p.A.B"
	_, value, err := f.Wrap(7, s, []byte("\x0a\x00"))
	if err != nil {
		t.Fatal(err)
	}
	return value
}

func TestWrap(t *testing.T) {
	for _, f := range frames {
		same(t, []string{newReaders(t, f).read(t, string(wrapped(t, f)))}, `p.A.B {"b":{"t":""}}`)
	}
}

func FuzzFrames(f *testing.F) {
	var all []readers
	for _, frame := range frames {
		f.Add(wrapped(f, frame), []byte{})
		all = append(all, newReaders(f, frame))
	}
	f.Add([]byte("\x03\x05"+guid7+deflate("\x00")), []byte(id7+"\x00"))
	f.Fuzz(func(t *testing.T, value, id []byte) {
		for _, r := range all {
			r.read(t, string(value))
			r.read(t, string(value), record.Header{Key: header, Value: id}, record.Header{Key: apicurioGlobalID, Value: id})
		}
	})
}
