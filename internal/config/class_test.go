package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

// sinkFormat returns the format of a file that has a sink of the kind custom, with options of type t.
func sinkFormat(t reflect.Type) Format {
	type file struct {
		Choice[any] `choice:"sink"`
	}
	custom := Kind{Name: "custom", New: func() any { return reflect.New(t).Interface() }}
	return Format{File: new(file), Kinds: map[string][]Kind{"sink": {custom}}}
}

func TestInvalidTagsAreRefused(t *testing.T) {
	for tags, want := range map[string]string{
		`reach:"new_row"`:                 `reach:"new_row"; allowed: new_records, new_rows, none, planned, source_tables`,
		`reach:""`:                        `reach:""; allowed`,
		`reach:"planned" setting:"rows"`:  "allowed: layout, row",
		`reach:"new_rows" opaque:"yes"`:   "allowed: true",
		`reach:"none" origin:"false"`:     "allowed: true",
		`reach:"none" pernode:"location"`: "allowed: query, true",
		`reach:"none" reload:"reopen"`:    "allowed: live, refused, restart",
		`reach:"none" when:"sinks"`:       "allowed: sink, source",
		`reach:"none" login:"name"`:       "allowed: true, url, user",
		`reach:"none" since:"v0.7"`:       "write a release such as",
		`reach:"none" setting:"row"`:      "needs the reach planned",
		`reach:"none" opaque:"true"`:      "needs the reach new_records",
		`origin:"true"`:                   "needs the tag reach",
		`pernode:"true"`:                  "needs the tag reach",
	} {
		t.Run(tags, func(t *testing.T) {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "the option speed") || !strings.Contains(got, want) {
					t.Errorf("got the panic %s, want %q", got, want)
				}
			}()
			speed := reflect.StructField{Name: "Speed", Type: reflect.TypeFor[int](), Tag: reflect.StructTag(`yaml:"speed" ` + tags)}
			sinkFormat(reflect.StructOf([]reflect.StructField{speed})).Schema()
		})
	}
}

func TestNamesDoNotClassifyKeysThatHaveAReach(t *testing.T) {
	type options struct {
		Format struct {
			Token string `yaml:"token"`
			Rows  string `yaml:"rows"`
		} `yaml:"format" reach:"new_rows"`
		To string `yaml:"to" reach:"none"`
	}
	sink := Key{field: sinkFormat(reflect.TypeFor[options]()).spec()}.Below("custom")
	for _, c := range []struct {
		key   Key
		reach Reach
	}{{sink.Below("to"), NoRows}, {sink.Below("format"), NewRows}, {sink.Below("format").Below("token"), NewRows}, {sink.Below("format").Below("rows"), NewRows}} {
		if want := (Class{Reach: c.reach, choice: sinkChoice}); c.key.Class != want || c.key.IsLogin() {
			t.Errorf("%s has the class %+v, want %+v and no login", c.key.field.name, c.key.Class, want)
		}
	}
}

func TestUntaggedLoginsOfAConnectorAreRecognizedByName(t *testing.T) {
	type options struct {
		Server struct {
			URL      string `yaml:"url"`
			User     string `yaml:"user"`
			Password Secret `yaml:"password" secret:"true"`
		} `yaml:"server"`
	}
	format := sinkFormat(reflect.TypeFor[options]())
	for keys, accepted := range map[string]bool{"user: u": true, "url: 'amqp://u@host'": true, "url: 'amqp://host'": false} {
		text := Text{Data: []byte("custom: {server: {password: '${EMPTY}', " + keys + "}}")}
		_, err := format.Load([]Text{text}, func(string) (string, bool) { return "", true }, format.File, func(*File) {})
		if (err == nil) != accepted {
			t.Errorf("an empty password with %s: %v", keys, err)
		}
		reflect.ValueOf(format.File).Elem().SetZero()
	}
}
