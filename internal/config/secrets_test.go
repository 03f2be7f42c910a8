package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestReferenceMustNotEmptyASecret(t *testing.T) {
	type file struct {
		URL      string `yaml:"url" default:"" login:"url"`
		User     string `yaml:"user" default:"" login:"user"`
		Password Secret `yaml:"password" default:"" secret:"true" login:"true"`
		Token    string `yaml:"token" default:"" secret:"true" login:"true"`
		Login    string `yaml:"login" default:"" secret:"true"`
		Checked  Secret `yaml:"checked" default:"" secret:"true" empty:"refused"`
		Previous Secret `yaml:"previous" default:"" secret:"true" empty:"allowed"`
	}
	files := map[string]string{"/empty": "", "/line": "\r\n", "/blank": " \n\n", "/mark": "\ufeff", "/full": "s3cret\n"}
	format := Format{File: &file{}, ReadFile: func(path string) ([]byte, error) { return []byte(files[path]), nil }}
	load := func(text string) error {
		_, err := format.Load([]Text{{Name: "c.yaml", Data: []byte(text)}}, func(string) (string, bool) { return "", true }, new(file), func(*File) {})
		return err
	}
	for text, refused := range map[string]string{
		`checked: ${file:/empty}`:              "checked",
		`checked: ${file:/line}`:               "checked",
		`checked: ${file:/blank}`:              "checked",
		`checked: ${file:/mark}`:               "checked",
		`checked: ${A:-}`:                      "checked",
		"user: u\nchecked: ${A}":               "checked",
		`token: ${A}${B}`:                      "token",
		"user: ${A}\npassword: ${B}":           "password",
		"url: amqp://host\npassword: ${A}":     "password",
		"user: u\nlogin: ${A}":                 "login",
		`checked: ${file:/full}`:               "",
		`checked: ""`:                          "",
		`checked: ${A:-fallback}`:              "",
		`previous: ${file:/empty}`:             "",
		`token: ${A:-}`:                        "",
		`user: ${A}`:                           "",
		"password: ${A}\nuser: key":            "",
		"token: ${A}\nuser: u":                 "",
		"token: t\npassword: ${A}":             "",
		"url: amqp://u:p@host\npassword: ${A}": "",
	} {
		err := load(text)
		if refused == "" && err != nil || refused != "" && !strings.Contains(fmt.Sprint(err), refused+": the reference gives an empty secret") {
			t.Errorf("%q: %v", text, err)
		}
	}
	format.Unused = func(string) bool { return true }
	if err := load(`checked: ${A}`); err != nil {
		t.Errorf("a secret that the command does not use: %v", err)
	}
}

func TestHintsDoNotSuggestAnEmptySecretForAListener(t *testing.T) {
	type file struct {
		Sent    Secret `yaml:"sent" default:"" secret:"true"`
		Checked Secret `yaml:"checked" default:"" secret:"true" empty:"refused"`
	}
	format := Format{File: &file{}}
	for text, want := range map[string]string{
		`checked: ${U}`: "environment variable U is not set; set it, or remove the key to go without authentication",
		`checked:`:      "missing value; set the secret, or remove the key to go without authentication",
		`sent: ${U}`:    "environment variable U is not set; use ${U:-...} for a default",
		`sent:`:         `missing value; write "" for an empty string`,
	} {
		_, err := format.Load([]Text{{Name: "c.yaml", Data: []byte(text)}}, func(string) (string, bool) { return "", false }, new(file), func(*File) {})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
