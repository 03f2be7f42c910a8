package schema

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/recent"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/tabledef"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/codec/xml"
	"github.com/stream-arrow/twgd/sinks"
)

// Values says how the values of a stream become columns. It is not changed once it is in use, and
// any number of decoders are made from it.
type Values struct {
	Bucket   objstore.Bucket // raw's, where the columns are kept
	Stream   string
	Registry string          // its name; empty if values name no schema
	Source   Source          // of the schemas; without a registry it has the one of all values as the zero Ref
	Columns  []column.Field  // that are declared
	Others   json.Others     // what becomes of other members of JSON
	Evolve   string          // add, extra or hold: what becomes of fields that a topic has no column for
	Skip     map[string]bool // the schemas whose values are refused
	Log      *slog.Logger    // of new columns; nil: they are not logged

	Conversions map[string]column.Conversion // options of the declared columns
	MaxColumns  int                          // per topic, nested ones included; 0 selects the default
	RecordType  string                       // auto, always or never: when a topic gets the column _type; empty is never

	InferDoubles, InferTimes bool // as Doubles and Times in json.Format
	inferJSON                bool // inferred columns have the type JSON, whatever their values

	Lenient bool // as in json.Format; structs also gain members

	ExtendedJSON bool // as Extended in json.Format

	// InferFromTables gives inferred columns and the times of a schema the types that they have in Tables, or else in
	// DerivedTables, which know only the columns that their queries copy. Both may be nil.
	InferFromTables bool
	Tables          func() []sinks.Typer
	DerivedTables   func() []sinks.Typer

	Frame          Frame // how values name their schema in the registry
	TruncateNanos  bool  // timestamps lose their digits beyond microseconds
	NanoTimestamps bool  // see avro.Format

	EncodedDebezium bool           // see avro.Format
	Connector       avro.Connector // whose tables the stream continues, if any

	XML    xml.Mapping
	Unwrap Unwrapping
	Key    *Values // how keys become the column _key; nil if they stay bytes

	valueKey    func(topic string) []string // see ForReplicaByTopic
	definitions *tabledef.Catalog           // see Following

	alwaysDouble bool // Lenient does not guess that a new field has only whole numbers

	ignoresCase bool // see withOtherCase

	embedded bool // the source describes its values
	sampled  bool // it may name their types; see sampledRef
	keys     bool // it is the Key of another
	dry      bool // new columns are not stored
}

// BatchDecoder decodes whole batches into the columns of their topics. It is not for use by several
// goroutines at a time.
//
// Decode never waits. What it lacks, Prepare fetches.
type BatchDecoder struct {
	*Values
	*catalog
	additions
	patient  bool
	compiled recent.Cache[*topic, *compiledPrograms] // not shared, because a program has buffers
	batch    *column.Batch                           // used again while the columns stay the same
	longest  int                                     // the longest value that the compiled programs have seen

	wrapped map[string]column.Kind // json.Format.Wrapped, for the last Decode

	lacks struct { // what the last Decode needed
		topic  record.Partition
		refs   map[Ref]int    // with the number of records that name it
		fields []column.Field // that members of JSON ask for
	}
}

// topic is the columns of a topic, with a program for each schema that was used.
type topic struct {
	generation int // grows whenever its compiled programs become outdated

	shape    *column.Shape // nil until it is known
	programs map[Ref]*columnProgram
	messages map[Ref]*messageTypes // the Protobuf schemas; programs has their types
	swept    time.Time             // see dropOldSchemas
	full     bool                  // no more columns are inferred
	hasJSON  bool                  // one of the schemas is JSON
	warned   []string
	advised  []string // the columns whose misfits were explained
	numbered []string // see noteNumberedKeys
	whole    []string // see deferWholeNumbers
	width    width    // of shape
	rows     extended

	changed map[string]changedType // by column

	declared *declarations // nil until they have been read
	values   *Values       // see valuesOf

	definition *tabledef.Table // nil unless it has a revision
}

type columnProgram struct {
	schema Schema
	stale  bool        // it was for fewer columns
	used   atomic.Bool // since the topic's last sweep

	schemaless bool     // as in Unwrapping.schemaless
	absent     []string // the columns that the schema lacks, if they keep their values; see Values.keepsAbsent
}

// denial says why the values of a schema are refused.
type denial struct {
	at  time.Time
	why string
}

// Refused is a record whose value cannot be decoded.
type Refused struct {
	Index          int    // in the batch
	Reason, Detail string // as in sinks.Reject
}

// Decoder returns a decoder. A patient one waits for a schema that the registry does not have yet.
// The other one is for records that have been in raw for a while.
func (v *Values) Decoder(patient bool) *BatchDecoder {
	return newBatchDecoder(v, newCatalog(v), patient)
}

func (d *BatchDecoder) topic(p record.Partition) *topic {
	p.Number, p.Generation = 0, 0
	d.lacks.topic = p
	return d.topicOf(p)
}

// Decode returns the values of a batch with a row for each record, which is null where there is no
// value or it is refused. They are valid until the next call. If ok is false, Prepare must be
// called first.
func (d *BatchDecoder) Decode(b *sinks.Batch) (values *column.Batch, refused []Refused, ok bool) {
	return d.DecodeSlice(b, Bounds{})
}

// noColumns is the shape of a topic whose columns are not known yet.
var noColumns = &column.Shape{}

// open is open for values that may all have one schema, which they do not name.
func (d *BatchDecoder) open(r *record.Record) (Ref, []byte, bool) {
	if d.embedded {
		ref, value, ok := openEmbedded(r)
		if ok && ref == (Ref{}) {
			ref = d.sampledRef(r)
		}
		return ref, value, ok
	}
	if d.Registry == "" {
		return d.sampledRef(r), r.Value, true
	}
	return d.Frame.open(r)
}

// mostKept bounds the buffers that are used again.
const mostKept = 64 << 20

// empty makes room for rows of a shape. The buffers of another shape are given up, so that those of
// many topics do not add up.
func (d *BatchDecoder) empty(s *column.Shape, slice int64) {
	if d.batch != nil && d.batch.Shape() == s {
		if used, held := d.batch.Size(); held <= min(mostKept, spare*max(used, cmp.Or(slice, mostKept))) {
			d.batch.Truncate(0)
			return
		}
	}
	d.batch = column.NewBatch(s)
}

func reasonOf(err error) string {
	if fault := (*codec.Error)(nil); errors.As(err, &fault) && fault.Reason == codec.Malformed {
		return sinks.ReasonDecode
	}
	return sinks.ReasonContract
}

// nameOf is how the schema of a value is named before a fault.
func (d *BatchDecoder) nameOf(ref Ref) string {
	if d.Registry == "" {
		return ""
	}
	return fmt.Sprintf("schema %v: ", ref)
}

const (
	// lagTime is how long a schema is waited for that the registry does not have: its replicas may
	// lag.
	lagTime = time.Minute
	// lagEvery is how often that may happen. Any bytes behind a 0 look like an id, and records with
	// such values must not hold up the others.
	lagEvery = 10 * time.Minute
	// askAgain is when a registry is asked again for a schema that it did not have.
	askAgain = time.Minute
	// mostUnknown is how many schemas in a row the registry may not have, and mostAsking how long one
	// may ask, until others that fewer records of the batch name are taken for unknown as well.
	mostUnknown = 100
	mostAsking  = 3 * time.Second
	quickAnswer = 200 * time.Millisecond
)

// prepareValues is the part of Prepare for the topic's stored columns.
func (d *BatchDecoder) prepareValues(ctx context.Context) error {
	t := d.topic(d.lacks.topic)
	kept, err := d.redefine(ctx, t)
	if err != nil {
		return d.ofColumns(err)
	}
	if kept.dry = d.dry; t.shape == nil {
		shape, err := kept.newest(ctx)
		if err != nil {
			return d.ofColumns(err)
		}
		t.shape, t.width = shape, widthOf(shape.Fields)
	}
	d.limitDenials()
	d.dropOldSchemas(t)
	var late error
	subject := subjectOf(d.lacks.topic.Topic, d.keys)
	unknown, begin := 0, time.Now()
	for _, ref := range slices.SortedFunc(maps.Keys(d.lacks.refs), func(a, b Ref) int { return cmp.Compare(d.lacks.refs[b], d.lacks.refs[a]) }) {
		var s Schema
		err := errNotAsked
		switch {
		case d.Skip[ref.String()] && d.Registry != "":
			d.deny(ref, "listed in decode.value.skip_schemas")
			continue
		case t.programs[ref] != nil:
			s, err = t.programs[ref].schema, nil
		case ref.message != "":
			if s, err = t.messages[ref.schema()].pick(ref); err != nil {
				d.deny(ref, err.Error())
				continue
			}
		case unknown == 0 || unknown < mostUnknown && time.Since(begin) < mostAsking:
			s, err = lookup(ctx, d.Source, subject, ref)
		case unknown < mostUnknown: // what lies beside raw is found in time
			quick, stop := context.WithTimeout(ctx, quickAnswer)
			if s, err = lookup(quick, d.Source, subject, ref); err != nil && quick.Err() != nil { // any other fault is an answer, or an outage
				err = errNotAsked
			}
			stop()
		}
		switch {
		case err == nil:
			unknown = 0
			if err := d.add(ctx, kept, t, ref, s); err != nil {
				return err
			}
		case !errors.Is(err, ErrUnknown):
			return d.ofSource(ref, err)
		case d.mayCome(time.Now()):
			late = fault(sinks.Retry, err, "registry %s, schema %v: %v; retrying for up to a minute", d.Registry, ref, err)
			unknown++
		default:
			d.deny(ref, err.Error())
			unknown++
		}
	}
	return late
}

// errNotAsked stands for the answer about a schema that the registry was not asked for.
var errNotAsked = fmt.Errorf("%w, or not requested after too many unknown ids", ErrUnknown)

func (d *BatchDecoder) deny(ref Ref, why string) {
	d.deniedMu.Lock()
	defer d.deniedMu.Unlock()
	d.denied[ref] = denial{time.Now(), d.nameOf(ref) + why}
}

// mayCome tells whether to wait for a schema that the registry does not have.
func (d *BatchDecoder) mayCome(now time.Time) bool {
	d.deniedMu.Lock()
	defer d.deniedMu.Unlock()
	if now.Sub(d.unknown) >= lagEvery {
		d.unknown = now
	}
	return d.patient && now.Sub(d.unknown) < lagTime
}

// add makes a program for a schema. If the topic gets new columns for it, those of the others are
// compiled again when records name them.
func (d *BatchDecoder) add(ctx context.Context, kept columns, t *topic, ref Ref, s Schema) error {
	if added, err := d.addMessageTypes(t, ref, s); added {
		return err
	}
	if err := d.applyDeclarations(ctx, kept, t, true); err != nil {
		return d.ofColumns(err)
	}
	if err := d.noteColumns(ctx, t, s); err != nil {
		return d.ofColumns(err)
	}
	current, _ := projected(t.definition, s)
	writer, rules, err := d.valuesOf(t).fields(t.shape, current)
	if err != nil {
		return d.unusable(ref, err)
	}
	schemaless := d.Unwrap.schemaless(s)
	writer = replaceFields(d.deferWholeNumbers(t, s, writer), d.lacks.fields)
	if schemaless && !rules.Closed {
		writer = d.preferTables(ctx, t, writer, inferredType)
	} else if !rules.Closed {
		writer = d.preferTables(ctx, t, writer, timeEncoding)
	}
	if needed, err := d.needsRecordType(ctx, t, s); err != nil {
		return d.ofColumns(err)
	} else if needed && (&column.Shape{Fields: writer}).Index(column.RecordType) < 0 {
		writer = append(writer, recordTypeField)
	}
	rules.Collapsed = func(m column.Misfit) {
		d.warn(t, "nested field exceeds decode.max_columns or the nesting limit; it is stored as one JSON column", "field", m.Path)
	}
	shape, created, err := kept.grow(ctx, t.shape, writer, rules, d.Evolve == "hold")
	if err != nil {
		return d.ofColumns(err)
	}
	if created && d.Log != nil {
		d.Log.Info("columns added or widened", "topic", d.lacks.topic.Topic, "columns", strings.Join(changes(t.shape, shape), ", "), "event", true)
	}
	t.full = shape == t.shape && len(d.lacks.fields) > 0
	if shape != t.shape {
		t.invalidate()
		t.shape, t.width = shape, widthOf(shape.Fields)
	}
	if err := d.applyDeclarations(ctx, kept, t, false); err != nil {
		return d.ofColumns(err)
	}
	t.hasJSON = t.hasJSON || schemaless
	d.warnMisfits(t, writer, rules)
	program, err := d.compile(t, ref, s)
	if err != nil {
		return d.unusable(ref, err)
	}
	t.programs[ref] = &columnProgram{schema: s, schemaless: schemaless}
	if d.keepsAbsent() && s.Encoding == Avro && !schemaless {
		t.programs[ref].absent = absentFields(t.shape, writer)
	}
	d.compiledFor(t).Put(ref, program)
	return nil
}

func fault(kind sinks.Kind, err error, format string, args ...any) error {
	return &sinks.Error{Kind: kind, Reason: fmt.Sprintf(format, args...), Err: err}
}

func (d *BatchDecoder) ofColumns(err error) error {
	if h := (*held)(nil); errors.As(err, &h) {
		return fault(sinks.Blocked, nil, "topic %s has %v; `twgd columns accept -c FILE --stream %s --topic %s` adds them", d.lacks.topic.Topic, h, d.Stream, d.lacks.topic.Topic)
	}
	if errors.Is(err, errColumns) {
		return fault(sinks.Blocked, err, "%v: restore this object from a backup of raw, or upgrade twgd", err)
	}
	return fault(sinks.Retry, err, "accessing column definitions in raw: %v", err)
}

func (d *BatchDecoder) ofSource(ref Ref, err error) error {
	switch {
	case d.embedded || ref.sampled:
		return fault(sinks.Retry, err, "reading schema %v from raw: %v", ref, err)
	case d.Registry == "":
		return fault(sinks.Blocked, err, "%v; correct decode.value", err)
	case errors.Is(err, ErrDenied), errors.Is(err, ErrConflict):
		return fault(sinks.Blocked, err, "registry %s, schema %v: %v", d.Registry, ref, err)
	}
	return fault(sinks.Retry, err, "registry %s: fetching schema %v failed: %v", d.Registry, ref, err)
}

func (d *BatchDecoder) unusable(ref Ref, err error) error {
	if d.embedded && ref != (Ref{}) {
		return fault(sinks.Blocked, err, "schema %v of the source cannot be used: %v; check decode.value.columns", ref, err)
	}
	if d.Registry == "" {
		return fault(sinks.Blocked, err, "the schema in decode.value cannot be used: %v; correct it and restart the node", err)
	}
	return fault(sinks.Blocked, err, "schema %v of registry %s cannot be used: %v. To reject its records, add %q to decode.value.skip_schemas and restart the node", ref, d.Registry, err, ref)
}
