package packed

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

func TestUnpackReturnsAnEqualCopy(t *testing.T) {
	want := map[string]string{"schema": strings.Repeat(`{"name":"é"},`, 20_000)} // larger than the encoder's window
	v, err := Of(&want)
	if err != nil || len(v.text.compressed) > 2000 {
		t.Fatalf("the packed value has %d bytes: %v", len(v.text.compressed), err)
	}
	clear(*v.Unpack())
	if !reflect.DeepEqual(*v.Unpack(), want) {
		t.Error("the unpacked value differs")
	}
}

type writeOnly struct{}

var _ json.Unmarshaler = (*writeOnly)(nil)

func (*writeOnly) UnmarshalJSON([]byte) error { return errors.ErrUnsupported }

func TestOfRefusesAValueThatCannotBeReadBack(t *testing.T) {
	if _, err := Of(&writeOnly{}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v", err)
	}
}
