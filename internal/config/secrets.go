package config

import (
	"net/url"
	"reflect"
	"slices"
	"strings"
)

// Values of the tag empty, which says whether a reference may leave a secret empty. A secret without
// the tag is a credential that twgd sends. It may be left empty by an explicit default, ${NAME:-}, or
// if twgd still logs in without it.
const (
	emptyAllowed = "allowed" // nothing is turned off
	emptyRefused = "refused" // twgd checks others against the secret
)

// login says whether a key makes a connector log in, whether or not the token or password beside it is empty.
type login int

const (
	noLogin    login = iota
	userLogin        // a user name, which is needed only where the secret that goes with it is
	urlLogin         // a URL, which logs in if it has a user
	otherLogin       // a password, a token, or the section of a method
)

// loginValues are those of the tag login.
var loginValues = map[string]login{"user": userLogin, "url": urlLogin, "true": otherLogin}

// isLogin reports whether any value of the key makes a connector log in.
func (f *field) isLogin() bool { return f.login == userLogin || f.login == otherLogin }

// emptiedBy reports whether references in a scalar have left the secret f empty, without saying that
// this is intended.
func (f *field) emptiedBy(written, value string) bool {
	switch {
	case !f.secret || f.empty == emptyAllowed || written == value || strings.TrimSpace(value) != "":
		return false
	case f.empty == emptyRefused:
		return true
	}
	return !strings.HasSuffix(written, ":-}")
}

// checkEmptied reports the secrets of a mapping that a reference has left empty. A file that is not
// filled yet, or a misspelled variable in a template, must not turn authentication off.
func (d *File) checkEmptied(f *field, v reflect.Value, path string) {
	for _, c := range f.fields {
		key := join(path, c.name)
		if !d.emptied[key] || c.empty != emptyRefused && c.isLogin() && f.logsInWithout(c, v) {
			continue
		}
		d.Problem(key, Problem{Text: "the reference gives an empty secret; fill the file or variable" + c.orRemove()})
	}
}

// orRemove ends the advice to fill the secret f with the alternative, if there is one.
func (f *field) orRemove() string {
	if f.required != "" {
		return ""
	}
	return ", or remove the key to go without authentication"
}

// logsInWithout reports whether the mapping v has a login apart from its key secret.
func (f *field) logsInWithout(secret *field, v reflect.Value) bool {
	return slices.ContainsFunc(f.fields, func(c *field) bool {
		if c.login == urlLogin {
			u, err := url.Parse(c.in(v).String())
			return err == nil && u.User != nil
		}
		return c != secret && c.isLogin() && !c.in(v).IsZero()
	})
}
