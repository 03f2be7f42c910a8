// Package starter writes a first configuration from a sample of the source.
package starter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/internal/text/termtext"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/codec/json"
	"github.com/stream-arrow/twgd/pipeline/tables"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/files"
)

// Options are the arguments of `twgd init`.
type Options struct {
	From, To string
	Delta    bool     // To is a Delta table instead of a folder of Parquet files
	Iceberg  bool     // To is an Iceberg REST catalog
	Set      []string // options of the source, as OPTION=VALUE
	Name     string   // of the stream; optional
	Registry string   // optional
	Columns  string   // a Glue table whose columns are declared; optional
	Records  int64    // the size of the sample; optional

	Program string
	Host    string // the name of this machine
	Format  config.Format
	Env     func(name string) (string, bool)
}

// Result is a configuration, and what it is based on.
type Result struct {
	Config  string   `json:"config"`
	Records int64    `json:"records"` // in the sample
	Summary string   `json:"summary"`
	Steps   []string `json:"steps"`             // what the user must do or know before the first run
	Problem string   `json:"problem,omitempty"` // why the configuration is not known to load the sample
}

// ArgumentError is a mistake in the Options.
type ArgumentError struct{ error }

// connectTimeout bounds the first contact with the source and the registry.
const connectTimeout = 30 * time.Second

// Write samples the source and returns a configuration for it.
func Write(ctx context.Context, o Options) (Result, error) {
	d, err := newDraft(o)
	if err != nil {
		return Result{}, ArgumentError{err}
	}
	if d.glue != nil {
		if err := probe(ctx, d.glue.read); err != nil {
			return Result{}, fmt.Errorf("--columns: %w", err)
		}
	}
	switch {
	case d.database != nil:
		err = d.surveyDatabase(ctx)
	case d.prefix != nil:
		err = d.surveyPrefix(ctx)
	default:
		err = d.surveyRecords(ctx)
	}
	if err != nil {
		return Result{}, err
	}
	if d.glue != nil && !d.tableDeclared {
		return Result{}, ArgumentError{errors.New("--columns: only JSON without a schema and CSV take their types from a table; omit this flag")}
	}
	return Result{Config: d.render(), Records: d.records, Summary: d.summary(), Steps: append([]string{}, d.steps()...), Problem: d.problem}, nil
}

// surveyRecords reads the sample twice: to guess the format and the columns, and to decode it with the guessed
// configuration.
func (d *draft) surveyRecords(ctx context.Context) error {
	stream, err := d.connect(ctx)
	if err != nil {
		return err
	}
	seen := survey{untyped: d.files != nil && d.fileSettings().value("format") == "csv"}
	if source, ok := stream.Source.Options.(*files.Config); ok {
		seen.textColumns = source.CSV.TextColumns
	}
	var said warnings
	d.whole, err = read(ctx, stream, d.Records, false, slog.New(&said), func(records []record.Record, _ *tables.Slice) {
		for i := range records {
			if !record.IsTruncate(&records[i]) {
				seen.add(&records[i])
			}
		}
	})
	d.adopt(&seen)
	d.warnings = append(d.warnings, said.lines...)
	if err == nil {
		err = d.try(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	} else if errors.Is(err, errEmpty) {
		d.problem = err.Error()
	} else if err != nil {
		d.problem = "the configuration cannot load the sample yet: " + err.Error()
		if d.files != nil {
			d.problem += ". To sample with an option of the source, pass --set OPTION=VALUE"
		}
	}
	return nil
}

// connect loads the draft, tests its source, and adds the options that files need.
func (d *draft) connect(ctx context.Context) (*pipeline.Config, error) {
	stream, err := d.load()
	if err != nil {
		return nil, ArgumentError{err}
	}
	err = probe(ctx, stream.Source.Options.Probe)
	unselected := errors.Is(err, sources.ErrNothingSelected)
	if unselected && d.selectXML(ctx) {
		return d.connect(ctx)
	}
	if err == nil || unselected {
		changed, guessErr := d.guessOptions(ctx, stream)
		if changed {
			return d.connect(ctx)
		}
		err = cmp.Or(err, guessErr)
	}
	if errors.Is(err, sources.ErrNothingSelected) {
		return nil, fmt.Errorf("--from: %w. To give an option of the source, pass --set OPTION=VALUE", err)
	} else if err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	return stream, nil
}

// selectXML makes the draft read XML files, if there are any.
func (d *draft) selectXML(ctx context.Context) bool {
	given := d.fileSettings()
	include := cmp.Or(given.value("include"), list("*.xml", "*.xml.gz", "*.xml.zst"))
	if given.value("format") != "" || !strings.Contains(include, ".xml") {
		return false
	}
	d.guesses = settings{{key: "format", value: "xml"}, {key: "include", value: include}}
	if stream, err := d.load(); err != nil || probe(ctx, stream.Source.Options.Probe) != nil {
		d.guesses = nil
	}
	return d.guesses != nil
}

func probe(ctx context.Context, try func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return try(ctx)
}

func read(ctx context.Context, stream *pipeline.Config, n int64, decode bool, log *slog.Logger, f func([]record.Record, *tables.Slice)) (whole bool, err error) {
	t := stream.NewTrial(nil)
	whole, err = t.Sample(ctx, n, decode, log, f)
	return whole, errors.Join(err, t.Close())
}

// load parses the draft. Passwords from the arguments take the place of their variables.
func (d *draft) load() (*pipeline.Config, error) {
	env := func(name string) (string, bool) {
		if value, ok := d.passwords[name]; ok {
			return value, true
		}
		return d.Env(name)
	}
	cfg, err := nodeconfig.Parse(d.Format, []config.Text{{Name: "output", Data: []byte(d.render())}}, env, nodeconfig.Peer{})
	if err != nil {
		return nil, fmt.Errorf("the arguments give no valid configuration:\n%v", err)
	}
	return &cfg.Streams[0], nil
}

var errEmpty = errors.New("the source has no records, so nothing was checked and the configuration is only a guess; run this again when it has some")

// try decodes the sample with the draft.
func (d *draft) try(ctx context.Context) error {
	switch region, _ := d.Env(regionVariable); {
	case d.records == 0:
		return errEmpty
	case d.value == opaque:
		return nil
	case d.value == glueFrame && region == "":
		return fmt.Errorf("the records name their schemas in the AWS Glue Schema Registry, whose region is unknown, so they were not decoded; set %s and run this again", regionVariable)
	case d.value.needsRegistryURL() && d.registry.url == "":
		return fmt.Errorf("the records name their schemas in a registry, so they were not decoded; run this again with --registry URL, or set %s", RegistryVariable)
	}
	stream, err := d.load()
	if err != nil {
		return err
	}
	if d.value.framed() {
		if err := probe(ctx, stream.Decode.Value.Probe); err != nil {
			return fmt.Errorf("schema registry: %w", err)
		}
	}
	var shape *column.Shape
	var rows, rejected int64
	var example string
	misfits, loose := map[string]int64{}, map[string]bool{}
	_, err = read(ctx, stream, d.Records, true, slog.New(slog.DiscardHandler), func(_ []record.Record, s *tables.Slice) {
		if s.Rows.Values != nil {
			shape = s.Rows.Values.Shape()
			noteExtraFields(loose, s.Rows.Values)
		}
		for _, m := range s.Misfits {
			misfits[m.Field] += m.Values
		}
		if rows += int64(len(s.Rows.Records)); rejected == 0 && len(s.Rejects) > 0 {
			example = s.Rejects[0].Detail
		}
		rejected += int64(len(s.Rejects))
	})
	if err != nil {
		return err
	}
	if d.value.framed() && d.unwrap == "" && hasChangeEvents(shape) {
		if d.beside = besideEnvelope(slices.Sorted(maps.Keys(loose))); d.beside == "" {
			d.unwrap = debezium
			return d.try(ctx)
		}
	}
	if len(misfits) > 0 {
		remedy := "Declare a type that holds them, such as text or json."
		if d.prefix != nil { // a declaration would apply to all topics
			remedy = "The first run says how to change the column's type."
		}
		d.warnings = append(d.warnings, describeMisfits(misfits)+" "+remedy)
	}
	text := fmt.Sprintf("%s would be rejected, the first with: %s", plural.Count(rejected, "sampled record"), strings.TrimSuffix(example, "."))
	if rejected > rows {
		return errors.New(text)
	} else if rejected > 0 {
		d.warnings = append(d.warnings, text+". Raw keeps them.")
	}
	return nil
}

// noteExtraFields adds the fields that rows have in the column _extra to a set.
func noteExtraFields(set map[string]bool, rows *column.Batch) {
	at := rows.Shape().Index(column.Extra)
	for row := 0; at >= 0 && row < rows.Rows() && len(set) < maxColumns; row++ {
		for name := range json.Members(rows.Column(at).Value(row).Bytes()) {
			set[string(name)] = true
		}
	}
}

// describeMisfits says how many values would not reach a column, and names the field with the most.
func describeMisfits(byField map[string]int64) string {
	var total int64
	for _, n := range byField {
		total += n
	}
	most := slices.MaxFunc(slices.Sorted(maps.Keys(byField)), func(a, b string) int { return cmp.Compare(byField[a], byField[b]) })
	return fmt.Sprintf("%s would not fit a column and go to _extra, %d of them in the field %s.",
		plural.Count(total, "sampled value"), byField[most], termtext.Quote(most))
}

// hasChangeEvents reports whether decoded records are Debezium's events with rows as structs.
func hasChangeEvents(s *column.Shape) bool {
	if s == nil || s.Index("after") < 0 || s.Fields[s.Index("after")].Type.Kind == column.Text {
		return false
	}
	var names []string
	for _, f := range s.Fields {
		names = append(names, f.Name)
	}
	return isChangeEvent(names)
}
