package httppush

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/format/traceparent"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/internal/keyfield"
	"github.com/stream-arrow/twgd/sources/internal/push"
)

// structuredEvents adds a CloudEvent or a batch. It fails if no event has the required attributes.
func structuredEvents(_ context.Context, in input) error {
	var incomplete error
	var complete bool
	err := eachObject(in.body, func(event []byte, invalid error) error {
		r, err := in.eventRecord(event)
		incomplete, complete = cmp.Or(incomplete, err), complete || err == nil
		return in.add(marked(r, cmp.Or(invalid, err)))
	})
	if err == nil && !complete {
		return incomplete
	}
	return err
}

// eventRecord converts a CloudEvent in the JSON event format. The whole event is the record's value.
// Beside an error, it returns a record without an identity.
func (in input) eventRecord(event []byte) (sources.Record, error) {
	r := sources.Record{Value: event}
	if in.key != "" {
		if r.Key = keyfield.Of(keyfield.Of(event, "data"), in.key); r.Key == nil {
			r.Key = keyfield.Of(event, in.key)
		}
	}
	if parent := keyfield.Of(event, traceparent.Header); traceparent.Valid(parent) {
		r.Headers = append(r.Headers, sources.Header{Key: traceparent.Header, Value: parent})
	}
	var required [4][]byte
	for i, name := range [...]string{"source", "id", "type", "specversion"} {
		if required[i] = keyfield.Of(event, name); len(required[i]) == 0 {
			return r, fmt.Errorf("the CloudEvent lacks the required attribute %s", name)
		}
	}
	r.Headers = slices.Insert(r.Headers, 0, push.RecordIdentity(string(required[0]), string(required[1])))
	return r, nil
}

// binaryEvent converts the binary content mode to the JSON event format, so that all modes give the
// same rows.
func binaryEvent(_ context.Context, in input) error {
	attributes, err := attributesOf(in.header)
	if err != nil {
		return err
	}
	event := []byte{'{'}
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if event, err = jsontext.AppendQuote(append(event, `"`+name+`":`...), attributes[name]); err != nil {
			return fmt.Errorf("the CloudEvent's attribute %s is not UTF-8", name)
		}
		event = append(event, ',')
	}
	var invalid error
	if len(in.body) == 0 {
		event = bytes.TrimSuffix(event, []byte(","))
	} else if event, invalid = appendData(event, mediaType(attributes["datacontenttype"]), in.body); event == nil {
		return invalid
	}
	r, err := in.eventRecord(append(event, '}'))
	if err != nil {
		return err
	}
	return in.add(marked(r, invalid))
}

func attributesOf(h http.Header) (map[string]string, error) {
	attributes := map[string]string{}
	for header, values := range h {
		name, ok := strings.CutPrefix(strings.ToLower(header), "ce-")
		if !ok {
			continue
		}
		if name == "data" || name == "data_base64" {
			return nil, fmt.Errorf("the header ce-%s is not allowed; send the data as the body", name)
		}
		attributes[name] = headerValue(values[0])
	}
	if contentType := h.Get("Content-Type"); contentType != "" {
		attributes["datacontenttype"] = contentType
	}
	return attributes, nil
}

// headerValue removes quotes and percent-encoding. Many senders do not encode a literal percent sign.
func headerValue(value string) string {
	if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
		value = strings.NewReplacer(`\"`, `"`, `\\`, `\`).Replace(value[1 : len(value)-1])
	}
	if decoded, err := url.PathUnescape(value); err == nil {
		return decoded
	}
	return value
}

// appendData returns the event beside an error if its data is nearly valid JSON, and nil if it is malformed.
func appendData(event []byte, media string, body []byte) (_ []byte, invalid error) {
	r := newRecords(body, nil)
	switch {
	case isJSON(media), media == "" && jsontext.Value(r.body).IsValid(): // some SDKs omit the type of JSON data
		if offset, err := r.check(r.body, false); err != nil {
			if invalid = r.at(offset, err); !r.nearlyValid(r.body) {
				return nil, invalid
			}
		}
		return append(append(event, `"data":`...), bytes.Trim(r.body, space)...), invalid
	case strings.HasPrefix(media, "text/") && utf8.Valid(body):
		return jsontext.AppendQuote(append(event, `"data":`...), body)
	}
	return append(base64.StdEncoding.AppendEncode(append(event, `"data_base64":"`...), body), '"'), nil
}
