package node

import (
	"crypto/sha256"
	"encoding"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/config"
)

// This file finds out how twgd treats a configuration key, by editing the key and observing what changes.

// keyStep leads from a mapping to one of its keys.
type keyStep struct {
	field reflect.StructField // the option, or the config.Choice that has the kind
	kind  *config.Kind        // nil unless the key selects a kind
}

func (s keyStep) name() string {
	if s.kind != nil {
		return s.kind.Name
	}
	return s.field.Tag.Get("yaml")
}

// keyPath leads from the top of the file to a key.
type keyPath []keyStep

func (p keyPath) String() string {
	var names []string
	for _, step := range p {
		names = append(names, step.name())
	}
	return strings.Join(names, ".")
}

func (p keyPath) last() keyStep { return p[len(p)-1] }

// mapping returns the struct that has the keys below this one, or nil if there are none.
func (p keyPath) mapping() reflect.Type {
	if kind := p.last().kind; kind != nil {
		return reflect.TypeOf(kind.New()).Elem()
	}
	t := p.last().field.Type
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()) {
		return nil
	}
	return t
}

// keyProbe edits the keys of configurations in memory. Their values need not be valid.
type keyProbe struct {
	t             *testing.T
	kinds         map[string][]config.Kind
	before, after *nodeconfig.Config

	// The keys of one mapping share before, because digests take most of the probe's time.
	parent   string      // the path of that mapping
	unedited storedState // of before
}

func newKeyProbe(t *testing.T, kinds map[string][]config.Kind) *keyProbe {
	parse := func() *nodeconfig.Config {
		const text = `{node: {id: a}, streams: [{name: s, source: {files: {from: "file:///in", format: csv}}, raw: {to: "file:///raw"}}]}`
		cfg, err := nodeconfig.Parse(nodeconfig.Format(kinds), []config.Text{{Data: []byte(text)}}, os.LookupEnv, nodeconfig.Peer{})
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	p := &keyProbe{t: t, kinds: kinds, before: parse(), after: parse()}
	p.unedited = p.observe(p.before, nil, "")
	return p
}

// keys returns all keys of the format, each before those below it.
func (p *keyProbe) keys() []keyPath { return p.keysOf(reflect.TypeFor[nodeconfig.Config](), nil) }

func (p *keyProbe) keysOf(mapping reflect.Type, parent keyPath) (keys []keyPath) {
	var steps []keyStep
	for field := range mapping.Fields() {
		if field.Tag.Get("yaml") != "" {
			steps = append(steps, keyStep{field: field})
		}
		for _, kind := range p.kinds[field.Tag.Get("choice")] {
			steps = append(steps, keyStep{field, &kind})
		}
	}
	for _, step := range steps {
		key := append(slices.Clone(parent), step)
		keys = append(keys, key)
		if below := key.mapping(); below != nil {
			keys = append(keys, p.keysOf(below, key)...)
		}
	}
	return keys
}

// preset gives all options of a struct their defaults.
func (p *keyProbe) preset(v reflect.Value) {
	target := v.Addr().Interface()
	format := config.Format{File: target, Kinds: p.kinds}
	_, _ = format.Load([]config.Text{{Data: []byte("{}")}}, os.LookupEnv, target, func(*config.File) {}) // required keys are missing
}

// reset gives cfg only defaults, and the lists and kinds that lead to a key. The key gets the sample unless that is empty.
func (p *keyProbe) reset(cfg *nodeconfig.Config, key keyPath, sample string) {
	root := reflect.ValueOf(cfg).Elem()
	p.preset(root)
	p.set(root, key, sample)
	if len(cfg.Streams) == 0 {
		p.set(root.FieldByName("Streams"), nil, "")
	}
	if len(cfg.Registries) > 0 { // digests cover only the registries that a stream uses
		cfg.Streams[0].Decode.Value.Registry = cfg.Registries[0].Name
	}
}

// userKey is the key that the probe puts into maps. It is named like an option, as a user's key may be.
const userKey = "token"

// set follows a key from v, and creates one element in each list and map on the way.
func (p *keyProbe) set(v reflect.Value, key keyPath, sample string) {
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		p.set(v.Elem(), key, sample)
	case reflect.Slice:
		v.Set(reflect.Append(v, p.element(v.Type(), key, sample)))
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.ValueOf(userKey), p.element(v.Type(), key, sample))
	default:
		if len(key) > 0 {
			p.setKey(v, key, sample)
		} else if sample != "" {
			p.setScalar(v, sample)
		}
	}
}

func (p *keyProbe) element(container reflect.Type, key keyPath, sample string) reflect.Value {
	element := reflect.New(container.Elem()).Elem()
	if element.Kind() == reflect.Struct {
		p.preset(element)
		if name := element.FieldByName("Name"); name.IsValid() { // a reload matches elements by their names
			name.SetString("a")
		}
	}
	p.set(element, key, sample)
	return element
}

func (p *keyProbe) setKey(mapping reflect.Value, key keyPath, sample string) {
	v := mapping.FieldByIndex(key[0].field.Index)
	if kind := key[0].kind; kind != nil {
		options := reflect.ValueOf(kind.New())
		p.preset(options.Elem())
		v.FieldByName("Kind").SetString(kind.Name)
		v.FieldByName("Options").Set(options)
		v = options.Elem()
	}
	if len(key) > 1 || sample != "" {
		p.set(v, key[1:], sample)
	}
}

// setScalar gives a string the sample, and any other type a value that differs from its default.
func (p *keyProbe) setScalar(v reflect.Value, sample string) {
	switch {
	case v.Kind() == reflect.String:
		v.SetString(sample)
	case v.Kind() == reflect.Bool:
		v.SetBool(!v.Bool())
	case v.CanInt():
		v.SetInt(v.Int() + 1)
	case v.CanFloat():
		v.SetFloat(v.Float() + 1)
	default:
		if err := v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte("7")); err != nil {
			p.t.Fatal(err)
		}
	}
}

// storedState is what twgd stores about the only stream of a configuration.
type storedState struct {
	digests map[string]string
	rows    change.Settings // of its sink
	forward change.Settings
}

// observe resets cfg, and returns what twgd would store for it.
func (p *keyProbe) observe(cfg *nodeconfig.Config, key keyPath, sample string) storedState {
	p.reset(cfg, key, sample)
	digests, err := cfg.Digests()
	if err != nil {
		p.t.Fatal(err)
	}
	s := &cfg.Streams[0]
	state := storedState{digests: digests[s.Name], rows: change.SettingsOf(nil, &s.Decode), forward: change.Settings{}}
	state.forward.AddForward(change.OfStream, "", reflect.ValueOf(s))
	state.forward.AddForward(change.OfSource, "source.", reflect.ValueOf(s.Source.Options))
	state.forward.AddForward(change.OfDecode, "decode.value.", reflect.ValueOf(s.Decode.Value))
	state.forward.AddForward(change.OfDecode, "decode.key.", reflect.ValueOf(s.Decode.Key))
	for _, sink := range s.Sinks {
		state.rows = change.SettingsOf(sink.Options, &s.Decode)
		state.forward.AddForward(change.OfSink, "sinks.k.", reflect.ValueOf(sink))
		state.forward.AddForward(change.OfSink, "sinks.k.", reflect.ValueOf(sink.Options))
	}
	return state
}

// behavior describes what an edit of a key does. The key must have no keys below it.
func (p *keyProbe) behavior(key keyPath) []string {
	parent := key[:len(key)-1].String()
	if parent != p.parent {
		p.parent = parent
		p.unedited = p.observe(p.before, key, "")
	}
	edited := p.observe(p.after, key, "s3://bucket/a?region=1")
	reload := p.reloadEffect()
	return []string{
		"settings=" + p.settingsRole(edited),
		"reload=" + reload,
		"digest=" + p.digestRole(key, edited),
		fmt.Sprintf("stored=%.4x", sha256.Sum256(fmt.Append(nil, p.unedited, edited))), // fmt sorts the keys
	}
}

// digestRole says whether the digests cover a key's value: not at all, as a location without its query, or in full.
func (p *keyProbe) digestRole(key keyPath, edited storedState) string {
	if maps.Equal(edited.digests, p.unedited.digests) {
		return "none"
	}
	ignores := func(sample string) bool { return maps.Equal(edited.digests, p.observe(p.after, key, sample).digests) }
	isText := key.last().field.Type.Kind() == reflect.String
	if isText && ignores("s3://bucket/a?region=2") && !ignores("s3://bucket/b?region=1") {
		return "location"
	}
	return "shared"
}

// settingsRole names the stored settings that show an edit.
func (p *keyProbe) settingsRole(edited storedState) string {
	unedited := p.unedited
	if paths := edited.forward.Differences(unedited.forward); len(paths) > 0 {
		if strings.HasPrefix(edited.forward[paths[0]], "digest:") {
			return "opaque"
		}
		return "forward"
	}
	if maps.Equal(edited.rows, unedited.rows) {
		return "none"
	}
	sink := change.Sink{Settings: edited.rows}
	for _, c := range p.after.Streams[0].Sinks {
		sink.Keys = change.OfSink.Structs(reflect.TypeOf(c.Options))
	}
	if maps.Equal(sink.InEffect(unedited.rows, nil), unedited.rows) { // the edit waits for an apply
		return "layout"
	}
	return "row"
}

// reloadEffect names the effect of the difference between the probe's configurations.
func (p *keyProbe) reloadEffect() string {
	changes, _ := judged(config.Compare(p.before.Loaded(), p.after.Loaded()), nil) // a refusal also shows in the effect
	if len(changes) == 0 {
		p.t.Fatal("a reload does not notice the edit")
	}
	names := map[effect]string{takesNothing: "live", takesReopening: "reopen", takesRestart: "restart", impossible: "refused"}
	return names[changes[0].Effect]
}
