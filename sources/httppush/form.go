package httppush

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

const (
	formType      = "application/x-www-form-urlencoded"
	maxFormFields = 10_000
)

// form adds a URL-encoded form as one object of strings. A repeated name gives an array.
func form(_ context.Context, in input) error {
	// curl and others label any body as a form unless told otherwise.
	if looksLikeJSON(in.body) {
		return eachObject(in.body, in.addObject)
	}
	if err := in.reserve(int64(len(in.body))); err != nil {
		return err
	}
	names, values, err := parseForm(in.body)
	if err != nil {
		return err
	}
	if payload := values["payload"]; len(names) == 1 && len(payload) == 1 && looksLikeJSON([]byte(payload[0])) {
		return eachObject([]byte(payload[0]), in.addObject)
	}
	object, err := formObject(names, values)
	if err != nil { // the sender's bytes are kept, since their encoding is unknown
		return in.addObject(in.body, err)
	}
	return in.addObject(object, nil)
}

func looksLikeJSON(body []byte) bool {
	body = bytes.TrimLeft(bytes.TrimPrefix(body, []byte(byteOrderMark)), space)
	return len(body) > 0 && (body[0] == '{' || body[0] == '[')
}

// parseForm returns the names in their order. Its errors quote nothing, since a form may have a secret.
func parseForm(body []byte) (names []string, values url.Values, err error) {
	const advice = "send name=value pairs joined by &, or set the right Content-Type"
	if at := slices.IndexFunc(body, func(c byte) bool { return c < ' ' && !strings.Contains(space, string(c)) }); at >= 0 {
		return nil, nil, fmt.Errorf("byte %d of the form is a control character; %s", at+1, advice)
	}
	values = url.Values{}
	var n int
	for field := range strings.SplitSeq(string(body), "&") {
		if field == "" {
			continue
		}
		if n++; n > maxFormFields {
			return nil, nil, fmt.Errorf("the form has more than %d fields", maxFormFields)
		}
		name, value, paired := strings.Cut(field, "=")
		name, nameErr := url.QueryUnescape(name)
		value, valueErr := url.QueryUnescape(value)
		if !paired || nameErr != nil || valueErr != nil {
			return nil, nil, fmt.Errorf("field %d of the form has no = or an invalid %% escape; %s", n, advice)
		}
		if !values.Has(name) {
			names = append(names, name)
		}
		values.Add(name, value)
	}
	if n == 0 {
		return nil, nil, fmt.Errorf("the form is empty; %s", advice)
	}
	return names, values, nil
}

func formObject(names []string, values url.Values) (object []byte, err error) {
	quote := func(before, text string) {
		if err == nil {
			object, err = jsontext.AppendQuote(append(object, before...), text)
		}
	}
	before := "{"
	for i, name := range names {
		quote(before, name)
		if all := values[name]; len(all) == 1 {
			quote(":", all[0])
		} else {
			quote(":[", all[0])
			for _, value := range all[1:] {
				quote(",", value)
			}
			object = append(object, ']')
		}
		if err != nil {
			return nil, fmt.Errorf("field %d of the form is not UTF-8", i+1)
		}
		before = ","
	}
	return append(object, '}'), nil
}
