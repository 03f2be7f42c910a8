package postgres

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
)

// A record whose key does not fit the table is rejected. If that looks like the rule instead of an
// exception, its topic is blocked, because the configuration or the table has to change.

// keyFault says why the key of a record does not fit. With advice and without a code, the key fits but
// was probably not meant to be stored that way.
type keyFault struct {
	fault
	advice  string // what is wrong and what to change, if all keys are like this one
	certain bool   // the source table has changed, so later keys will be like this one
	lasting bool   // later keys that fit do not make it an exception
}

func contract(column, cause string) fault {
	return fault{code: "23502", column: column, cause: cause, reason: sinks.ReasonContract}
}

var (
	noKey = keyFault{fault: contract("", "the record has no key, which keep: latest needs"),
		advice: "the records have no key; give the source table a primary key, or set key to the fields that identify a row, with key_from: value"}
	incompleteKey = keyFault{fault: contract("", "the record lacks a field of the key"),
		advice: "the records lack a field of the key; check key and decode.key"}
	noKeyBefore = keyFault{fault: contract("", "the delete event lacks a field of the key in before"),
		advice: "the delete events lack a field of the key in before; set REPLICA IDENTITY FULL on the source table, or set deletes: ignore"}
)

// objectKey is the fault of an undecoded JSON object for a key column.
func objectKey(name string) keyFault {
	return keyFault{fault: contract(name, "the record key is a JSON object with this field; set decode.key, or the column would get the whole object"),
		advice: "the record keys are JSON objects, which column " + name + " would get whole; set decode.key to {format: json} to use their fields, " +
			"or to {format: text} to store them as they are"}
}

// shortenedKey is the fault of a time that has lost digits.
func shortenedKey(c found, field string) keyFault {
	return keyFault{fault: contract(c.name, keyed.ShortenedDetail), advice: keyed.ShortenedAdvice(field), lasting: true}
}

// surplusKey is the fault of a key with a member that the primary key lacks. topic is that of its record.
func (s *Sink) surplusKey(t *table, shape *column.Shape, topic string, key column.Value, member int) keyFault {
	var next keyed.NewKey
	field := key.Type().Fields[member].Name
	unfilled := slices.IndexFunc(t.key, func(c found) bool {
		i := keyed.FieldFor(key.Type().Fields, c.name)
		return i == noField || key.At(i).Null()
	})
	f := keyFault{fault: contract("", "the record key has a field that does not fit the table's primary key; set key to the fields that identify a row")}
	switch {
	case field == column.Extra:
		f.cause = "a field of the record key has changed its type"
		f.advice = "a field of the record keys has changed its type"
		next.Columns = t.keyList()
		if unfilled >= 0 && keyed.HasOperation(shape) { // some keys of the new type may fit, as "12" fits an integer
			next.Retype(t.key[unfilled].name, key)
			f.lasting = true
		}
	case slices.ContainsFunc(t.key, func(c found) bool { return keyed.FieldFor(keyed.KeyMembers(shape), c.name) == noField }):
		f.advice = otherKeyFields(t, shape)
	case unfilled >= 0:
		f.advice = fmt.Sprintf("the record keys have the field %q instead of %s; if the source has renamed a key column, rename it in this table too, "+
			"as in `ALTER TABLE %s RENAME COLUMN %s TO %s`, and have the source send all rows again",
			field, t.key[unfilled].name, t.name.sql(), quote(t.key[unfilled].name), quote(t.columnNames([]string{field})[0]))
		f.certain = keyed.FieldFor(shape.Fields, field) != noField
	default:
		f.advice = fmt.Sprintf("the record keys have the field %q, which the primary key (%s) lacks; set key: [%[2]s] if that still identifies a row", field, t.keyList())
		f.certain = keyed.FieldFor(shape.Fields, field) != noField
		next = keyed.FieldsOf(key)
	}
	name := ""
	if s.topic != "" {
		name = s.opts.rename.Apply(topic)
	}
	f.advice += next.Advice(s.opts.Stream, topic, name)
	return f
}

// unfitKey is the fault of a record that cannot fill key column c.
func unfitKey(t *table, s *column.Shape, c found, why fault) keyFault {
	why.reason = sinks.ReasonContract
	f, missing := keyFault{fault: why}, why.code == mismatches[noValue].code
	switch decoded := keyed.EnvelopeField(s, column.Key) != noField; {
	case missing && t.latest.FromValue:
		f.advice = "the record values have no field " + c.name + "; correct the option key"
	case missing && decoded && keyed.FieldFor(keyed.KeyMembers(s), c.name) == noField:
		f.advice = otherKeyFields(t, s)
	case missing && decoded:
		f.advice = "the record keys have no value for key column " + c.name + "; remove it from the primary key, or set key with key_from: value"
	case missing:
		f.advice = "the record keys are not decoded, so they cannot fill the key (" + t.keyList() + "); set decode.key"
	case decoded || t.latest.FromValue:
		f.advice = fmt.Sprintf("key column %s is %s, and cannot hold the keys (%s); alter the column", c.name, c.sqlType, why.cause)
	default:
		f.advice = fmt.Sprintf("key column %s is %s, and cannot hold the undecoded keys (%s); set decode.key, or alter the column", c.name, c.sqlType, why.cause)
	}
	return f
}

func otherKeyFields(t *table, s *column.Shape) string {
	var fields []string
	for _, f := range keyed.KeyMembers(s) {
		fields = append(fields, fmt.Sprintf("%q", f.Name))
	}
	return fmt.Sprintf("the table's key is (%s), but the record keys have the fields (%s); rename the columns, or set key with key_from: value",
		t.keyList(), strings.Join(fields, ", "))
}

func (t *table) keyList() string { return strings.Join(t.keyNames(), ", ") }

func (t *table) keyNames() (key []string) {
	for _, c := range t.key {
		key = append(key, c.name)
	}
	return key
}

// checkKeyFields returns an error if the known fields of a topic show that its keys do not fit.
func (s *Sink) checkKeyFields(t *table, at *places) error {
	o, members := t.latest, keyed.KeyMembers(at.shape)
	switch {
	case o == nil || o.FromValue && (at.loose != noField || at.shape.Version == 0) || !o.FromValue && len(members) == 0:
		return nil
	case len(o.Key) > 0 && len(o.options().KeyFields(at.shape, members)) == 0:
		return s.unmatchedKey(t)
	}
	for _, from := range at.envelope.sources {
		if from.field == noField {
			return s.blocks("table %s: %s", t.name, otherKeyFields(t, at.shape))
		}
	}
	return nil
}

// blockingRun is the number of consecutive keys with one fault that block a topic whose keys used to fit.
const blockingRun = 3

// keyRun describes the keys at the end of a partition's records in a load.
type keyRun struct {
	fitted  bool   // some key of the load fits without doubt
	advice  string // of the last key; empty if that fits without doubt
	length  int    // of the run of rejected keys with that advice
	certain bool
	lasting bool
	whole   bool // the run includes all keys of the load
}

// with returns the run after one more key.
func (r keyRun) with(f keyFault) keyRun {
	switch {
	case r.lasting:
		return r
	case f.lasting:
		return keyRun{fitted: r.fitted, advice: f.advice, length: 1, certain: true, lasting: true}
	case f.advice == "":
		return keyRun{fitted: true}
	case f.code == "":
		return keyRun{fitted: r.fitted, advice: f.advice}
	case f.advice != r.advice && !r.certain:
		r = keyRun{fitted: r.fitted, advice: f.advice, whole: r == keyRun{}}
	}
	r.length, r.certain = r.length+1, r.certain || f.certain
	return r
}

// blocks reports whether the run is no exception, even if earlier keys have fitted.
func (r keyRun) blocks() bool { return r.certain || r.length >= blockingRun }

// after adds the run at the end of the previous load, if this one continues it.
func (r keyRun) after(previous keyRun) keyRun {
	if r.whole && r.advice == previous.advice {
		r.length += previous.length
	}
	return r
}

func (s *Sink) keyRunAfter(p record.Partition, r keyRun) keyRun {
	s.mu.Lock()
	defer s.mu.Unlock()
	return r.after(s.mu.keyRuns[p])
}

// noteKeyRuns remembers the runs of a committed load.
func (s *Sink) noteKeyRuns(runs map[record.Partition]keyRun) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, r := range runs {
		switch {
		case r == keyRun{}:
		case r.length == 0:
			delete(s.mu.keyRuns, p)
		case s.mu.keyRuns == nil:
			s.mu.keyRuns = map[record.Partition]keyRun{p: r}
		default:
			s.mu.keyRuns[p] = r.after(s.mu.keyRuns[p])
		}
	}
}

// checkKeys blocks a topic of the load whose last keys do not fit, unless they seem to be exceptions.
// The lane then tries the topic again with any later records, so one that fits ends the block.
func (x *identifier) checkKeys(ctx context.Context, ss *session) error {
	s := x.load.sink
	for _, p := range slices.SortedFunc(maps.Keys(x.runs), record.Partition.Compare) {
		r := s.keyRunAfter(p, x.runs[p])
		rebuilds := x.load.rewrite != nil || x.table.latest.FromValue && strings.HasPrefix(x.table.name.table, anyStage)
		if r.advice == "" || rebuilds && !r.lasting { // a rebuild reports its rejects
			continue
		}
		if x.load.hasWholeExport(p) { // an apply puts the next export into the same load, whose last keys then fit
			r.advice += "; if this version of the file is wrong, load a correct one, and then run `twgd apply`"
		}
		exception := !r.blocks()
		var err error
		if exception {
			exception, err = x.hasFitted(ctx, ss, p)
		}
		if err == nil && !exception {
			err = s.blockTopic(ctx, x.table, p, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkKeysFirst is checkKeys before a load adds columns, which could be in the way of the remedy.
func (l *load) checkKeysFirst(ctx context.Context, t *table, p *plan) error {
	defer l.relent(l.live())
	x := identifier{load: l, table: t, placer: newPlacer(l, p)}
	x.identify()
	return l.sink.session(ctx, "check the keys for "+t.name.String(), func(ss *session) error { return x.checkKeys(ctx, ss) })
}

// acceptsRejects reports whether an operator has accepted the rejects of a topic.
func (s *Sink) acceptsRejects(ctx context.Context, topic string) (bool, error) {
	if s.accepts == nil {
		return false, nil
	}
	accepted, err := s.accepts(ctx, topic)
	if err != nil {
		return false, &sinks.Error{Kind: sinks.Retry, Reason: "postgres: look up accepted rejects", Err: err}
	}
	return accepted, nil
}

// blockTopic returns the error for a run of keys that do not fit, or nil if an operator has accepted their rejects.
func (s *Sink) blockTopic(ctx context.Context, t *table, p record.Partition, r keyRun) error {
	accepted, err := s.acceptsRejects(ctx, p.Topic)
	if err != nil || accepted {
		return err
	}
	return &sinks.TopicError{Partition: p, Err: &sinks.Error{Kind: sinks.Blocked, Reason: fmt.Sprintf(
		"table %s: %s (to reject such records instead, run `twgd sink accept-rejects -c FILE %s/%s --topic %s`)", t.name, r.advice, s.opts.Stream, s.opts.Sink, p.Topic)}}
}

var (
	_ sinks.KeyChecker   = (*Sink)(nil)
	_ sinks.TopicBlocker = (*Sink)(nil)
	_ sinks.TopicBlocker = (*topicTables)(nil)
)

// AcceptRejects implements sinks.TopicBlocker.
func (s *Sink) AcceptRejects(accepts sinks.Accepts) { s.accepts = accepts }

func (m *topicTables) AcceptRejects(accepts sinks.Accepts) { m.root.AcceptRejects(accepts) }

// CheckKeys implements sinks.KeyChecker.
func (s *Sink) CheckKeys(ctx context.Context, b *sinks.Batch) error {
	t := cmp.Or(s.table(), s.newTable())
	l := newLoad(s, t.layout)
	defer l.Discard()
	if err := l.Add(b); err != nil || t.latest == nil {
		return err
	}
	if len(t.key) == 0 {
		if fields, err := l.keyFields(t); err != nil {
			return err
		} else if len(fields) > 0 {
			return s.checkNewKey(ctx, t, b, fields)
		}
	}
	x := identifier{load: l, table: t}
	if s.opts.ValueAs == Typed {
		x.placer = newPlacer(l, &t.planFor([]*column.Shape{b.Values.Shape()}, false).plan)
	}
	x.identify()
	if r := x.runs[b.Partition]; r.advice != "" && (r.blocks() || !r.fitted) {
		return s.blockTopic(ctx, t, b.Partition, r)
	}
	return nil
}

// checkNewKey is CheckKeys for a table that will get these fields as its primary key.
func (s *Sink) checkNewKey(ctx context.Context, t *table, b *sinks.Batch, key []column.Field) error {
	for _, f := range key {
		if t.latest.options().RefusesShortened() && b.Values.Column(keyed.FieldFor(b.Values.Shape().Fields, f.Name)).HasShortened() {
			return s.blockTopic(ctx, t, b.Partition, keyRun{advice: keyed.ShortenedAdvice(f.Name)})
		}
	}
	return nil
}

// hasFitted reports whether any key of p's topic fits, in this load or in an earlier one.
func (x *identifier) hasFitted(ctx context.Context, ss *session, p record.Partition) (bool, error) {
	for other, r := range x.runs {
		if r.fitted && other.Topic == p.Topic {
			return true, nil
		}
	}
	v := keyed.VersionOf(p)
	rows, err := ss.query(ctx, "SELECT WHERE EXISTS (SELECT FROM "+x.table.name.sql()+" WHERE __kafka_topic = $1) OR EXISTS (SELECT FROM "+
		x.table.side(deletedTable)+" WHERE table_name = $2 AND substr(version, 13, 8) = decode($3, 'hex'))",
		p.Topic, x.table.name.table, hex.EncodeToString(v[keyed.VersionLog+4:keyed.VersionPosition]))
	return len(rows) > 0, err
}
