package jsonb

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	jsoncodec "github.com/stream-arrow/twgd/pipeline/codec/json"
)

// The generated queries of package sql compare every operation with a real PostgreSQL.

func TestNormalFormSortsMembersAndKeepsTheLast(t *testing.T) {
	for document, want := range map[string]string{
		` {"bb":1e2, "a":{"z":-0.0,"y":[ ]}, "\u0062b":"\/\u00e4\u0001\n"} `: `{"a": {"y": [], "z": 0.0}, "bb": "/ä\u0001\n"}`,
		`[1.50,true,null,{}]`: `[1.50, true, null, {}]`,
		"7":                   "7",
	} {
		if got, err := Normal([]byte("x"), document, 100); err != nil || string(got) != "x"+want {
			t.Errorf("%s gives %s, %v", document, got, err)
		}
	}
}

func TestNormalFormIsLimited(t *testing.T) {
	if got, err := Normal(nil, "["+strings.Repeat("1e900,", 10_000)+"0]", 5000); !errors.Is(err, ErrTooLong) || len(got) > 6000 {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
	if _, err := Normal(nil, `{"\u0000": 1}`, 100); !errors.Is(err, ErrNUL) {
		t.Errorf("got %v", err)
	}
}

func TestSearchEndsWithItsBudget(t *testing.T) {
	array := "[" + strings.Repeat("0, ", 100) + "1]"
	ones := "[" + strings.Repeat("1, ", 100) + "1]"
	if found, err := Contains(array, ones); !found || err != nil {
		t.Errorf("got %v, %v", found, err)
	}
	if s := (search{left: 10_000}); s.contains(array, ones) || s.left < -100 {
		t.Errorf("the search ends with %d bytes left", s.left)
	}
}

// FuzzDocument compares the normal form with encoding/json, and checks that edits keep it.
func FuzzDocument(f *testing.F) {
	f.Add(`{"b": [1, {"c": null}], "a": null, "b": {"x": "\n"}}`, "b")
	f.Add(`[null, "a", [2.0]]`, "-1")
	f.Fuzz(func(t *testing.T, document, step string) {
		if checked, err := jsoncodec.Check([]byte(document)); err != nil || string(checked) != Trim(document) {
			return
		}
		built, err := Normal(nil, document, 1<<16)
		var want, got any
		if err != nil || json.Unmarshal([]byte(document), &want) != nil {
			return
		}
		normal := string(built)
		if err := json.Unmarshal(built, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("the normal form is %s: %v", normal, err)
		}
		if found, err := Contains(normal, normal); !found && err == nil {
			t.Errorf("%s does not contain itself", normal)
		}
		if stripped := StripNulls(nil, document); !json.Valid(stripped) {
			t.Errorf("without nulls it is %s", stripped)
		}
		if removed, err := (Edit{Path: []string{step}}).Apply(nil, normal); err == nil {
			if again, err := Normal(nil, string(removed), 1<<16); err != nil || string(again) != string(removed) {
				t.Errorf("without %q it is %s: %v", step, removed, err)
			}
		}
	})
}
