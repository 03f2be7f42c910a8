package fromconnect

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
)

// connector converts one connector. Reading a setting marks it as converted.
type connector struct {
	*conversion
	name     string // of the stream
	kind     *kind
	settings properties
	used     map[string]bool

	stream, sink  *tree
	sinkOptions   *tree   // the section of the sink's kind
	routes        []route // if there are any, each has a sink instead
	tables        []*tree
	ownRegistries []*tree
	notes         []Note
	refusals      []refusal

	topics []string
	typed  bool // values are decoded
	chain  chain
}

func (c *connector) has(key string) bool { return c.settings[key].value != "" }

func (c *connector) label(key string) string {
	if p, ok := c.settings[key]; ok {
		return p.label
	}
	return key
}

func (c *connector) note(kind, key, text string) {
	c.used[key] = true
	if n := (Note{kind, c.name, c.label(key), text}); !slices.Contains(c.notes, n) {
		c.notes = append(c.notes, n)
	}
}

// refusal is a reason why a connector cannot be converted.
type refusal struct {
	subject string // the setting, or the prefix of a transform's settings
	err     error
}

var ofTransform = regexp.MustCompile(`^transforms\.[^.]+\.`)

// fail refuses the connector. Only the first reason for each setting or transform counts, since later ones may follow from it.
func (c *connector) fail(key, text string) {
	subject := cmp.Or(ofTransform.FindString(key), key)
	if !slices.ContainsFunc(c.refusals, func(r refusal) bool { return r.subject == subject }) {
		c.refusals = append(c.refusals, refusal{subject, fmt.Errorf("%s: %s", c.label(key), text)})
	}
}

// err returns all refusals, one on each line, or nil.
func (c *connector) err() error {
	var all []error
	for _, r := range c.refusals {
		all = append(all, r.err)
	}
	return errors.Join(all...)
}

// first returns the first of several names of a setting that has a value, or else the last.
func (c *connector) first(keys ...string) string {
	for _, key := range keys {
		if c.has(key) {
			return key
		}
	}
	return keys[len(keys)-1]
}

// provided matches a reference to one of Connect's config providers: ${provider:[path:]key}.
var provided = regexp.MustCompile(`\$\{[^}]*:[^}]*\}`)

// get returns a value that is not secret and that twgd must interpret.
func (c *connector) get(key string) string {
	c.used[key] = true
	value := c.settings[key].value
	if provided.MatchString(value) {
		c.fail(key, "the value comes from a config provider; replace it with the value itself")
		return ""
	}
	return value
}

// plain returns a value that is not secret, for use in the output. sample is a valid value.
func (c *connector) plain(key, sample string) string {
	if provided.MatchString(c.settings[key].value) {
		return c.reference(key, key, sample)
	}
	return literal(c.get(key))
}

// literal protects text from twgd's expansion of variables.
func literal(text string) string { return strings.ReplaceAll(text, "${", "$${") }

var (
	fromEnvironment = regexp.MustCompile(`^\$\{env:([A-Za-z_]\w*)\}$`)
	fromDirectory   = regexp.MustCompile(`^\$\{(?:dir|directory):(/[\w./-]+):([\w.-]+)\}$`)
)

// reference returns a reference to a value that must not or cannot be printed.
func (c *connector) reference(key, purpose, sample string) string {
	c.used[key] = true
	if m := fromEnvironment.FindStringSubmatch(c.settings[key].value); m != nil {
		c.Samples[m[1]] = sample
		return "${" + m[1] + "}"
	}
	if m := fromDirectory.FindStringSubmatch(c.settings[key].value); m != nil && sample == secretSample {
		return "${file:" + strings.TrimSuffix(m[1], "/") + "/" + m[2] + "}"
	}
	return c.variable(key, purpose, "its value", sample)
}

const secretSample = "sample-of-a-secret"

// secret returns a reference to a secret setting.
func (c *connector) secret(key, purpose string) string {
	return c.reference(key, purpose, secretSample)
}

var notInVariable = regexp.MustCompile(`[^A-Z0-9]+`)

func variableName(text string) string {
	return notInVariable.ReplaceAllString(strings.ToUpper(text), "_")
}

// variable returns a reference to a new environment variable, and tells the user what to put into it.
func (c *connector) variable(key, purpose, content, sample string) string {
	name := variableName(c.name + "_" + strings.TrimPrefix(purpose, consumer))
	if name[0] <= '9' {
		name = "_" + name
	}
	if c.used[key] = true; c.Samples[name] == "" {
		c.Samples[name] = sample
		c.note(Action, key, "set the environment variable "+name+" to "+content)
	}
	return "${" + name + "}"
}

// address returns a URL without credentials or a query, which may be secret.
func (c *connector) address(key, value string) string {
	u, err := url.Parse(value)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		c.fail(key, "expected an http:// or https:// URL")
		return ""
	}
	if strings.ContainsAny(value, "@?#") {
		return c.variable(key, key, "the URL; it is not shown because it may contain credentials", "https://example.com")
	}
	return literal(value)
}

// url returns a setting that is one URL.
func (c *connector) url(key string) string {
	if provided.MatchString(c.settings[key].value) {
		return c.reference(key, key, "https://example.com")
	}
	return c.address(key, c.get(key))
}

func (c *connector) list(key string) (items []string) {
	for item := range strings.SplitSeq(c.get(key), ",") {
		if item = strings.TrimSpace(item); item != "" && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return items
}

func literals(texts []string) (out []string) {
	for _, text := range texts {
		out = append(out, literal(text))
	}
	return out
}

// choice returns a value in lower case, which must be one of allowed. The first is the default.
func (c *connector) choice(key string, allowed ...string) string {
	value := strings.ToLower(c.get(key))
	if slices.Contains(allowed, value) {
		return value
	}
	if value != "" {
		c.fail(key, "expected one of "+strings.Join(allowed, ", "))
	}
	return allowed[0]
}

func (c *connector) flag(key string) bool { return c.choice(key, "false", "true") == "true" }

// class returns a Java class name without its package.
func (c *connector) class(key string) string {
	name := c.get(key)
	return name[strings.LastIndex(name, ".")+1:]
}

// number returns a whole number, or 0 if it is missing or not positive.
func (c *connector) number(key string) int64 {
	n, err := strconv.ParseInt(c.get(key), 10, 64)
	if err != nil && c.has(key) {
		c.fail(key, "expected a whole number")
	}
	return max(n, 0)
}

// bounded is number within twgd's limits.
func (c *connector) bounded(key string, least, most int64) int64 {
	n := c.number(key)
	if n == 0 || least <= n && n <= most {
		return n
	}
	c.note(Unsupported, key, fmt.Sprintf("twgd allows %d to %d, so the nearest limit is used", least, most))
	return min(max(n, least), most)
}

// setMillis converts a setting in milliseconds, if it is given.
func (c *connector) setMillis(to *tree, path, key string, least, most time.Duration) {
	if ms := c.bounded(key, least.Milliseconds(), most.Milliseconds()); ms > 0 {
		to.set(path, config.Duration(time.Duration(ms)*time.Millisecond).String())
	}
}
