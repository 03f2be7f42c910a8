package compare

import (
	"bytes"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/pipeline/audit/internal/avrovalue"
)

// envelope returns the schema of a value that has only the members schema and payload.
func envelope(v datum.Value) (definition datum.Value, ok bool) {
	has := func(name string) bool {
		return slices.ContainsFunc(v.Items, func(item datum.Value) bool { return item.Name == name })
	}
	definition = v.Member("schema")
	return definition, len(v.Items) == 2 && has("schema") && has("payload") && (definition.Kind == datum.Null || definition.Kind == datum.Object)
}

// envelopes opens Kafka Connect's JSON envelopes. Each repeats its schema, which is most of its text, so the
// latest schemas are recognized by their bytes and not parsed again.
type envelopes []knownEnvelope

type knownEnvelope struct {
	start  []byte // of the envelope, to the end of its schema
	schema *avrovalue.Connect
}

const maxEnvelopes = 32

// open returns the payload of an envelope and its schema, which may be nil. Any other document is returned whole.
func (known *envelopes) open(encoded []byte, arena *datum.Arena) (datum.Value, *avrovalue.Connect, error) {
	for _, e := range slices.Backward(*known) {
		rest, same := bytes.CutPrefix(encoded, e.start)
		if !same {
			continue
		}
		if rest, more := bytes.CutPrefix(bytes.TrimLeft(rest, " \t\r\n"), []byte(",")); more {
			if v, err := arena.ParseJSON("{" + string(rest)); err == nil && len(v.Items) == 1 && v.Items[0].Name == "payload" {
				return v.Items[0], e.schema, nil
			}
		}
	}
	text := string(encoded)
	v, err := arena.ParseJSON(text)
	definition, ok := envelope(v)
	switch {
	case !ok:
		return v, nil, err
	case definition.Kind == datum.Null:
		return v.Member("payload"), nil, nil
	case v.Items[0].Name == "schema":
		known.add(text[:strings.Index(text, definition.Text)+len(definition.Text)])
	}
	return v.Member("payload"), avrovalue.ParseConnect(definition), nil
}

// add keeps the start of an envelope if it has the schema and nothing else.
func (known *envelopes) add(start string) {
	v, err := datum.ParseJSON(start + "}")
	if err != nil || len(v.Items) != 1 || v.Items[0].Name != "schema" || v.Items[0].Kind != datum.Object || !strings.HasSuffix(start, v.Items[0].Text) {
		return
	}
	if len(*known) == maxEnvelopes {
		*known = slices.Delete(*known, 0, 1)
	}
	*known = append(*known, knownEnvelope{[]byte(start), avrovalue.ParseConnect(v.Items[0])})
}
