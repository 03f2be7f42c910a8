package schema

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/avro"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
)

// RegistryConfig is one entry of registries. Package config explains the tags.
type RegistryConfig struct {
	Name string `yaml:"name" required:"set the registry name" pattern:"^[a-z0-9_-]{1,100}$" form:"up to 100 of a-z, 0-9, _ and -" doc:"Registry name, used in streams[].decode."`

	config.Choice[Options] `choice:"registry"`
}

// Options are those of one kind of registry.
type Options interface {
	// Check reports mistakes that no single key shows.
	Check(config.Report)

	// New makes the client. It does not connect.
	New() (Source, error)
}

// Config says how the records of a stream are decoded.
type Config struct {
	Value ValueConfig `yaml:"value" doc:"Encoding of record values. Set registry or format."`
	Key   ValueConfig `yaml:"key" doc:"Encoding of record keys, with the same settings as value. If it is set, typed rows have the decoded key in the column _key. others defaults to infer."`
	// Evolve concerns sinks with a column for each field.
	Evolve string `yaml:"evolve" reach:"planned" default:"add" enum:"add|extra|hold" doc:"Handling of new fields in typed sinks. add: create columns. extra: store them in _extra. hold: block these sinks until twgd columns accept; raw continues."`

	MaxColumns int    `yaml:"max_columns" reach:"planned" default:"500" min:"1" max:"10000" doc:"Maximum columns per topic, nested ones included. Further fields are stored in _extra."`
	RecordType string `yaml:"record_type" reach:"planned" default:"auto" enum:"auto|always|never" doc:"When to add the column _type with the Avro record name or Protobuf message type. auto: once a topic is known to carry several record types."`
}

// ValueConfig is either a registry, or a format with its schema.
type ValueConfig struct {
	Registry string `yaml:"registry" reach:"none" default:"" example:"#main" doc:"Name of an entry in registries. Values carry a schema id, as a prefix or in a header."`
	Format   string `yaml:"format" reach:"planned" default:"" enum:"|avro|json|protobuf|xml|text" doc:"Format of values without a schema id. Alternative to registry. text is for keys only."`
	Schema   string `yaml:"schema" reach:"new_rows" default:"" pattern:"^(file:///.+)?$" form:"file:///absolute/path" example:"#file:///etc/twgd/order.avsc" doc:"Writer schema file, for format: avro or protobuf."`

	Message     string   `yaml:"message" reach:"planned" default:"" example:"#shop.Order" doc:"Message type, for format: protobuf. Required if the file has several top-level messages."`
	ImportPaths []string `yaml:"import_paths" reach:"none" pernode:"true" pattern:"^/" form:"an absolute path" example:"#[/etc/twgd/protos]" doc:"Directories searched for Protobuf imports before the directory of schema."`
	Nanoseconds string   `yaml:"nanoseconds" reach:"planned" default:"extra" enum:"extra|truncate" doc:"Handling of timestamps finer than a microsecond, in Protobuf, in Debezium's types and with nano_timestamps: timestamp. extra: store null, and the whole field in _extra. truncate: drop the excess digits."`

	NanoTimestamps string `yaml:"nano_timestamps" reach:"new_rows" default:"bigint" enum:"bigint|timestamp" doc:"Type of a new column for timestamps in nanoseconds from Avro, Arrow and Parquet, including INT96. bigint: nanoseconds since 1970. timestamp: microseconds, with finer values handled as nanoseconds says."`

	DebeziumTypes string `yaml:"debezium_types" reach:"new_rows" since:"0.6.0" default:"logical" enum:"logical|encoded" doc:"Type of a new column for one of Debezium's own types, such as MicroTimestamp or ZonedTimestamp. logical: the matching date, time, timestamp, UUID, JSON or number. encoded: the number, text or struct that the record has, as sink connectors other than Debezium's store it."`

	Connector string `yaml:"connector" reach:"planned" since:"0.6.0" default:"" enum:"|iceberg|jdbc|debezium_jdbc" example:"#iceberg" doc:"The sink connector of Kafka Connect whose tables the stream continues. New columns get the types that it would give them. With jdbc and debezium_jdbc, a replica keeps the value of a field that a record's schema lacks. debezium_jdbc also rounds times to microseconds."`
	Nulls     string `yaml:"nulls" reach:"planned" since:"0.6.0" default:"keep" enum:"keep|default" doc:"Handling of a null in a field for which its Avro or Connect schema has a default. keep: store the null. default: store the default, as Kafka Connect does."`

	Columns       map[string]string        `yaml:"columns" reach:"planned" pattern:"^(boolean|bigint|double|text|bytes|uuid|date|time|timestamp|timestamp_ntz|json|decimal\\([0-9]{1,2}, ?[0-9]{1,2}\\)|(list|struct)[\\s\\S]*)$" form:"boolean, bigint, double, decimal(12,2), text, bytes, uuid, date, time, timestamp, timestamp_ntz, json, list<text> or struct<name: text>" example:"#{id: bigint, price: \"decimal(12,2)\", at: timestamp}" doc:"Column types by field name. If address is declared as struct, address.zip is a field of it. A record is rejected if a value cannot be converted exactly, unless lenient is set."`
	ColumnOptions map[string]ColumnOptions `yaml:"column_options" reach:"planned" example:"#{at: {epoch: ms, zone: UTC, date_order: dmy}, price: {round: nearest, empty_as_null: true, codes_as_numbers: true}}" doc:"Conversion options of declared columns, by column name."`
	Others        string                   `yaml:"others" reach:"planned" default:"extra" enum:"extra|infer|json|ignore" doc:"Handling of JSON and XML fields that neither columns nor a JSON Schema describes. extra: store them in _extra. infer: create a column from the first value. json: create a column of the type json, which keeps each value as it was written. ignore: write only the fields in columns. The default is infer for a source that describes its values, such as files."`
	InferNumbers  string                   `yaml:"infer_numbers" reach:"new_rows" default:"decimal" enum:"decimal|double|always_double" doc:"Type of an inferred column of JSON numbers. decimal: decimal(38,18) if its first value is whole. double: double, but bigint for ids and for whole numbers of over 15 digits. always_double: the same, even with lenient, which otherwise chooses bigint or decimal if the first values fit."`
	InferTimes    string                   `yaml:"infer_times" reach:"new_rows" default:"text" enum:"text|timestamp" doc:"Type of an inferred column of RFC 3339 times. A timestamp has microseconds, and drops further digits. Times in keys always stay text."`

	Lenient bool `yaml:"lenient" reach:"planned" default:"false" example:"#true" doc:"Treat the declared types of JSON and CSV fields as guesses. A value that does not fit goes to _extra instead of rejecting its record, floating-point noise is rounded, an empty string is null outside text columns, and structs gain members. New fields get the types that twgd init would declare, unless infer_numbers is always_double, and columns have the declared order."`

	InferFromTables bool `yaml:"infer_from_tables" reach:"new_rows" default:"false" doc:"Give an inferred column the type that it already has in the table of a Postgres, Iceberg, Delta or Zerobus sink, or of a Parquet sink with glue.use_types. A time in a schema also follows the table: it stays a number if its column is an integer. It does not apply to keys."`

	ExtendedJSON bool `yaml:"extended_json" reach:"planned" since:"0.7.0" default:"false" example:"#true" doc:"Read the numbers, dates and ObjectIds of MongoDB's Extended JSON as numbers, timestamps and text. Otherwise they stay objects."`

	XML XMLConfig `yaml:"xml" reach:"planned" doc:"Settings for format: xml."`

	Unwrap           string `yaml:"unwrap" reach:"planned" default:"" enum:"|connect|debezium" doc:"Envelope to remove. connect: the schema and payload of Kafka Connect's JSON. debezium: also a change event, whose row becomes the columns. With either, others defaults to infer."`
	UnavailableValue string `yaml:"unavailable_value" reach:"planned" default:"" example:"#__debezium_unavailable_value" doc:"The connector's unavailable.value.placeholder, if it is not Debezium's default. Without unwrap: debezium, it also marks values as flattened change events, whose rows get the column _unchanged."`
	Truncates        string `yaml:"truncates" reach:"planned" default:"reject" enum:"reject|apply|force|ignore" example:"#apply" doc:"Handling of Debezium's truncate events by sinks with keep: latest. apply: remove the rows of all earlier records of the topic, unless the sink has deletes: ignore, or the keys show that a router merges several tables into the topic. force: apply the event in such a topic too. reject: reject the event, and keep the rows. ignore: keep the rows, and skip the event. The default in version 2 is apply."`
	Snapshots        string `yaml:"snapshots" reach:"planned" since:"0.7.0" default:"keep" enum:"keep|replace" example:"#replace" doc:"What sinks with keep: latest do with the rows that a later full snapshot of Debezium's lacks. keep: keep them, and report a finding. replace: remove them when the snapshot has ended. Do not use replace if snapshots select only some rows of a table."`

	SkipSchemas []string `yaml:"skip_schemas" reach:"planned" pattern:"^([0-9]{1,10}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})$" form:"a schema id or GUID" example:"#[\"17\"]" doc:"Registry schemas whose records typed sinks reject instead of blocking."`

	Mask []string `yaml:"mask" reach:"none" pattern:"^[^.]+(\\.[^.]+)*$" form:"a field path such as card.number" example:"#[email, card.number]" doc:"Fields that commands print as ***. Raw and the sinks store them unmasked."`

	conversions map[string]column.Conversion
	options     Options // of the registry
	client      *sharedClient
	declared    []column.Field
	embedded    bool // the source describes its values
	described   bool // it could, even if the configuration does so instead
	changes     bool // the source writes change events
	snapshots   bool // see Unwrapping.Snapshots
	key         bool // it is decode.key
}

// CheckRegistries finds mistakes in and between the registries.
func CheckRegistries(d *config.File, registries []RegistryConfig) {
	for i, r := range registries {
		path := fmt.Sprintf("registries[%d]", i)
		if r.Options != nil {
			r.Options.Check(d.Report(path + "." + r.Kind))
		}
		for j := range registries[:i] {
			if first := fmt.Sprintf("registries[%d].name", j); r.Name != "" && r.Name == registries[j].Name {
				d.Problem(path+".name", config.Problem{Text: fmt.Sprintf("duplicate registry name; already used by %s on line %d", first, d.Line(first))})
			}
		}
	}
}

// Complete finds the registry that the stream names, and mistakes that involve several keys.
func (c *Config) Complete(d *config.File, path string, registries []RegistryConfig) {
	c.Value.complete(d, path+".value", registries)
	c.completeKey(d, path, registries)
	if c.Key.Given() && c.Value.Unwrap != "" && !d.Given(path+".key.nanoseconds") { // a key repeats columns of the value
		c.Key.Nanoseconds = c.Value.Nanoseconds
	}
	if c.Key.Given() && !d.Given(path+".key.debezium_types") {
		c.Key.DebeziumTypes = c.Value.DebeziumTypes
	}
	if c.Key.Given() && !d.Given(path+".key.connector") {
		c.Key.Connector = c.Value.Connector
	}
}

func (v *ValueConfig) complete(d *config.File, path string, registries []RegistryConfig) {
	if d.Noted(path+".registry") || d.Noted(path+".format") || d.Noted(path+".schema") {
		return
	}
	switch {
	case v.Registry != "" && v.Format != "":
		d.Problem(path+".format", config.Problem{Text: "registry and format are mutually exclusive"})
	case v.needsSchemaFile() && v.Schema == "":
		d.Problem(path+".schema", config.Problem{Text: "missing required key: format: " + v.Format + " needs the writer schema", Allowed: "file:///absolute/path"})
	case !v.needsSchemaFile() && v.Schema != "":
		d.Problem(path+".schema", config.Problem{Text: "requires format: avro or protobuf"})
	case v.Registry == "" && len(v.SkipSchemas) > 0:
		d.Problem(path+".skip_schemas", config.Problem{Text: "requires registry"})
	case !v.Given() && len(v.Columns) > 0:
		d.Problem(path+".columns", config.Problem{Text: "requires format or registry"})
	case v.Infers() && !(Schema{Encoding: v.encoding()}).schemaless() && v.Registry == "":
		d.Problem(path+".others", config.Problem{Text: v.Others + " requires format: json or xml, or a registry"})
	case v.Registry != "":
		v.find(d, path+".registry", registries)
	}
	v.checkProtobuf(d, path)
	v.completeUnwrap(d, path)
	v.checkXML(d, path)
	v.checkExtendedJSON(d, path)
	v.declare(d, path+".columns")
	v.completeOptions(d, path+".column_options")
	v.completeLenient(d, path)
}

// Infers reports whether undeclared fields get columns.
func (v *ValueConfig) Infers() bool { return othersByName[v.Others] == json.Infer }

// typeOf returns the type with this name in the configuration. Other names have been refused.
func typeOf(name string) (t column.Type) {
	if n, _ := fmt.Sscanf(strings.ReplaceAll(name, " ", ""), "decimal(%d,%d)", &t.Precision, &t.Scale); n == 2 {
		t.Kind = column.Decimal
		return t
	}
	t.Kind = column.ParseKind(name)
	switch name {
	case "boolean":
		t.Kind = column.Bool
	case "bigint":
		t.Kind = column.Int64
	case "double":
		t.Kind = column.Float64
	case "timestamp_ntz":
		t.Kind = column.LocalTimestamp
	}
	return t
}

func (v *ValueConfig) find(d *config.File, path string, registries []RegistryConfig) {
	var names []string
	for _, r := range registries {
		if names = append(names, r.Name); r.Name == v.Registry {
			v.options, v.client = r.Options, new(sharedClient)
			return
		}
	}
	p := config.Problem{Text: "unknown registry", Found: d.Shown(path, v.Registry), Allowed: strings.Join(names, ", ")}
	if len(names) == 0 {
		p.Text += `; add registries: [{name: …, confluent: {urls: ["https://…"]}}] to the file`
	}
	d.Problem(path, p)
}

// Probe asks the stream's registry for a schema. Whether there is one does not matter.
func (v *ValueConfig) Probe(ctx context.Context) error {
	s, err := v.source()
	if err != nil {
		return err
	}
	if _, err := s.Schema(ctx, Ref{ID: 1}); err != nil && !errors.Is(err, ErrUnknown) {
		return err
	}
	return nil
}

func (v *ValueConfig) source() (Source, error) {
	s, err := v.client.get(v.options)
	if err != nil {
		return nil, fmt.Errorf("registry %s: %w", v.Registry, err)
	}
	return s, nil
}

// Kept returns the registry of the stream with the schemas beside its raw store, or nil if the
// values name no schema.
func (v *ValueConfig) Kept(raw objstore.Bucket, stream string) (*Kept, error) {
	if v.Registry == "" {
		return nil, nil
	}
	s, err := v.source()
	if err != nil {
		return nil, err
	}
	return &Kept{Bucket: raw, Stream: stream, Registry: v.Registry, Source: s, Frame: v.frame()}, nil
}

// Decoder returns a decoder for the values, or nil if the configuration does not say what they are.
// patience is for a registry that does not answer.
func (v *ValueConfig) Decoder(raw objstore.Bucket, stream string, patience time.Duration) (d *Decoder, err error) {
	defer func() {
		if d != nil {
			d.mask, d.frame, d.unwrap = v.xmlMask(newMask(v.maskedFields())), v.frame(), v.unwrapping()
		}
	}()
	switch {
	case v.Registry != "":
		kept, err := v.Kept(raw, stream)
		if err != nil {
			return nil, err
		}
		return NewDecoder(kept, patience), nil
	case v.embedded:
		d = NewDecoder(newEmbedded(raw, stream), patience)
		d.embedded = true
		d.renamed = v.renamedMask(raw, stream)
		return d, nil
	case v.Format == "xml":
		return v.xmlDecoder()
	case v.Format == "":
		return nil, nil
	}
	s, err := given{v}.Schema(context.Background(), Ref{})
	if err != nil {
		return nil, err
	}
	d, err = NewBareDecoder(s)
	if err != nil {
		return nil, fmt.Errorf("the schema in %s: %w", v.schemaFile(), err)
	}
	return d, nil
}

// CheckFile reads the schema file, if there is one, and describes the parts that have no effect.
func (v *ValueConfig) CheckFile() (warnings []string, err error) {
	if v.Schema == "" {
		return nil, nil
	}
	if _, err := v.Decoder(nil, "", 0); err != nil {
		return nil, err
	}
	s, err := given{v}.Schema(context.Background(), Ref{})
	return s.warnings(v.declared, v.unwrapping()), err
}

// Given reports whether the configuration says what the values are.
func (v *ValueConfig) Given() bool { return v.Registry != "" || v.Format != "" }

// Values returns how sinks get the values as columns. A registry or a file that cannot be used is
// tried again, and holds up these sinks only.
func (c *Config) Values(raw objstore.Bucket, stream string) *Values {
	v := &c.Value
	out := &Values{Bucket: raw, Stream: stream, Registry: v.Registry, Source: given{v}, Columns: v.declared, Evolve: c.Evolve, Skip: map[string]bool{}}
	out.Conversions, out.MaxColumns, out.RecordType = v.conversions, c.MaxColumns, c.RecordType
	out.alwaysDouble = v.InferNumbers == alwaysDouble
	out.InferDoubles = v.InferNumbers == "double" || out.alwaysDouble
	out.InferTimes = v.InferTimes == "timestamp" && !v.key
	out.InferFromTables, out.Lenient = v.InferFromTables, v.Lenient
	out.ExtendedJSON = v.ExtendedJSON
	out.Frame = v.frame()
	out.Connector = avro.Connector(v.Connector)
	out.TruncateNanos = v.Nanoseconds == "truncate" || out.Connector == avro.DebeziumJDBCSink
	out.NanoTimestamps = v.NanoTimestamps == "timestamp"
	out.EncodedDebezium = v.DebeziumTypes == "encoded"
	out.Others = othersByName[v.Others]
	out.inferJSON = v.Others == "json"
	out.XML, out.Unwrap, out.Key = v.xmlMapping(), v.unwrapping(), c.keyValues(raw, stream)
	out.ignoresCase = !v.changes && (v.Unwrap != "" || out.Unwrap.Flattened)
	if out.Key != nil {
		out.Key.ignoresCase = out.ignoresCase
	}
	if out.Unwrap.Connect { // the records of a translated schema have generated names
		out.RecordType = "never"
	}
	for _, s := range v.SkipSchemas {
		out.Skip[s] = true
	}
	if v.Registry != "" {
		out.Source = NewKept(raw, stream, v.Registry, given{v})
	}
	if v.embedded {
		out.Source, out.embedded, out.sampled = newEmbedded(raw, stream), true, true
	} else if v.described && v.Format == "xml" {
		out.Source, out.sampled = embedded{newEmbedded(raw, stream).kept, XML}, true
	}
	return out
}

// given is the Source that the configuration names: the registry, or the schema of all values.
type given struct{ *ValueConfig }

func (v given) Schema(ctx context.Context, ref Ref) (Schema, error) { return v.SchemaIn(ctx, "", ref) }

func (v given) HasSubject(ctx context.Context, subject string) bool {
	if v.Registry == "" {
		return false
	}
	s, err := v.source()
	return err == nil && hasSubject(ctx, s, subject)
}

func (v given) SchemaIn(ctx context.Context, subject string, ref Ref) (Schema, error) {
	switch {
	case v.Registry != "":
		s, err := v.source()
		if err != nil {
			return Schema{}, err
		}
		return lookup(ctx, s, subject, ref)
	case v.Format == "protobuf":
		return v.protoSchema()
	case !v.needsSchemaFile():
		return Schema{Encoding: v.encoding()}, nil
	}
	text, err := config.ReadText(v.schemaFile())
	if err != nil {
		return Schema{}, fmt.Errorf("reading decode.value.schema: %w", err)
	}
	return Schema{v.encoding(), codec.Schema{Text: text}}, nil
}

func (v *ValueConfig) schemaFile() string { return strings.TrimPrefix(v.Schema, "file://") }
