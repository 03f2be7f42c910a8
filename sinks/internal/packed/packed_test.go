package packed

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"
)

func TestUnpackReturnsAnEqualCopy(t *testing.T) {
	want := map[string]string{"schema": strings.Repeat(`{"name":"é"},`, 20_000)} // larger than the encoder's window
	v, err := Of(&want, &Dictionary{})
	if err != nil || len(v.text.compressed) > 2000 {
		t.Fatalf("the packed value has %d bytes: %v", len(v.text.compressed), err)
	}
	clear(*v.Unpack())
	if !reflect.DeepEqual(*v.Unpack(), want) {
		t.Error("the unpacked value differs")
	}
}

func TestSimilarValuesShareTheirText(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var columns []uint64
	for range 200 {
		columns = append(columns, rng.Uint64())
	}
	var d Dictionary
	for _, want := range [][]uint64{columns, append([]uint64{7}, columns...), nil, {1, 2}} {
		v, err := Of(&want, &d)
		if err != nil || len(v.text.compressed) > 100 || !reflect.DeepEqual(*v.Unpack(), want) {
			t.Errorf("%d numbers take %d bytes, and are unpacked as %v: %v", len(want), len(v.text.compressed), *v.Unpack(), err)
		}
	}
}

type writeOnly struct{}

var _ json.Unmarshaler = (*writeOnly)(nil)

var errWriteOnly = errors.New("the value cannot be read")

func (*writeOnly) UnmarshalJSON([]byte) error { return errWriteOnly }

func TestOfRefusesAValueThatCannotBeReadBack(t *testing.T) {
	if _, err := Of(&writeOnly{}, &Dictionary{}); !errors.Is(err, errWriteOnly) {
		t.Errorf("got %v", err)
	}
}
