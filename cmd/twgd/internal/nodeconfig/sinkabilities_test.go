package nodeconfig

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/sinks"
)

// abilities names the optional interfaces of a sink's parts.
type abilities struct {
	options, sink, writer string
	// The remaining parts belong to sinks that write tables. These are also checked with a table for each topic,
	// where the part for one topic must equal sink.
	perTopic                     string
	rewriter                     string
	latestWriter, latestSnapshot string
}

const (
	anyOptions   = "Completer Deriving "
	tableOptions = anyOptions + "Folder Keyed ValueKeyed Rehearsable RowRetainer TableSharer "
	fileSink     = "Preflighter Spot Tailer Expirer Inventory RowReader ParallelReader FileRewriter Eraser CopyFinder CopySearcher VersionReporter Repairer Converter Remover IDOmitter TimeStore "
	tableSink    = "Preflighter Inventory Selective Typer RowChecker RowReader TableRewriter Eraser Folder TopicBlocker RepeatedRewriter TableIdentifier Repairer Replacer Migrator Remover IDOmitter RowExpirer TimeStore "
	postgresSink = tableSink + "Linked AccessChecker Waiter SourceTyper "
	lakeSink     = tableSink + "Maintainer Divider RowScanner Digester BulkRewriter BulkEraser Sweeper VersionReporter Snapshotter KeyChecker KeyFinder Rereader CommitSharer TimeCarrier SuspectReporter "
	brokerSink   = "Warner AccessChecker PartlyProbed "
)

var lakeAbilities = abilities{options: tableOptions + "VolatileChecker Overridable", sink: lakeSink, perTopic: lakeSink + "PerTopic TableNamer",
	writer: "Spiller", rewriter: "Replacement Spiller", latestWriter: "Replacement RejectNoter Spiller", latestSnapshot: "RowScanner UnorderedSnapshot"}

func (a abilities) with(more string) abilities {
	a.sink += more
	a.perTopic += more
	return a
}

func (a abilities) withOptions(more string) abilities {
	a.options += more
	return a
}

var builtInSinks = map[string]struct {
	yaml string
	want abilities
}{
	"parquet": {`to: "file://DIR/out"`, abilities{options: anyOptions + "VolatileChecker Rehearsable TypeTaker", sink: fileSink + "ColumnNamer AccessChecker Digester Typer Cataloger", writer: "Spiller EmptyStorer"}},
	"files":   {`to: "file://DIR/out", format: avro`, abilities{options: anyOptions + "VolatileChecker Rehearsable", sink: fileSink, writer: "Spiller EmptyStorer"}},
	"postgres": {`dsn: "postgres://user:password@HOST/db", table: "TABLE"`, abilities{options: tableOptions + "Relaxable Overridable",
		sink: postgresSink + "Truncatable Snapshotter KeyChecker KeyFinder", perTopic: postgresSink + "PerTopic TableNamer"}},
	"iceberg": {`catalog: {uri: "http://HOST"}, table: "sales.TABLE"`, lakeAbilities.with(" Warner Historian").withOptions(" TableConfigurer")},
	"delta":   {`to: "file://DIR/out/TABLE"`, lakeAbilities.with(" Warner")},
	"kafka":   {`brokers: ["HOST"], topic: copy`, abilities{options: anyOptions, sink: brokerSink + "Resender"}},
	"pulsar":  {`url: "pulsar://HOST", topic: copy`, abilities{options: anyOptions + "VolatileChecker Inspectable PartlyProbed", sink: brokerSink + "Tailer"}},
	"flight":  {`to: "grpc://HOST"`, abilities{options: anyOptions}},
	"zerobus": {`endpoint: "https://HOST", workspace: "https://HOST", table: a.b.c, client_id: id, client_secret: secret`,
		abilities{options: anyOptions, sink: "Typer"}},
}

// A sink that loses a method still compiles, and the pipeline then does without the feature.
func TestAbilitiesOfBuiltInSinks(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(emptyCatalog))
	defer server.Close()
	for _, kind := range builtin.Kinds()["sink"] {
		row, ok := builtInSinks[kind.Name]
		if !ok {
			t.Fatalf("the table has no row for the sink %s", kind.Name)
		}
		run := func(name, table, more string) {
			t.Run(kind.Name+name, func(t *testing.T) {
				text := `{version: 2, node: {data_dir: "DIR/node"}, streams: [{name: orders, source: {kafka: {brokers: ["HOST"], topics: [orders], group: g}},
  raw: {to: "file://DIR/raw"}, decode: {value: {format: json}}, sinks: [{name: out, ` + kind.Name + `: {` + row.yaml + more + `}}]}]}`
				c, err := parse(strings.NewReplacer("DIR", t.TempDir(), "HOST", server.Listener.Addr().String(), "TABLE", table).Replace(text))
				if err != nil {
					t.Fatal(err)
				}
				row.want.check(t, c.Streams[0].Sinks[0].Options, table == "{topic}")
			})
		}
		run("", "orders", "")
		if row.want.perTopic != "" {
			run(" latest", "orders", ", keep: latest")
			run(" per topic", "{topic}", "")
			run(" latest per topic", "{topic}", ", keep: latest")
		}
	}
	t.Run("func", func(t *testing.T) {
		abilities{options: anyOptions}.check(t, sinks.Func(func(context.Context, *sinks.Batch) error { return nil }), false)
	})
}

// emptyCatalog is an Iceberg catalog without tables.
func emptyCatalog(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/v1/config" {
		fmt.Fprint(w, `{"defaults": {}, "overrides": {}}`)
		return
	}
	http.Error(w, `{"error": {"type": "NoSuchTableException", "code": 404}}`, http.StatusNotFound)
}

func (want abilities) check(t *testing.T, options sinks.Config, perTopic bool) {
	implements(t, options, ability.OfOptions(options), want.options)
	sink, err := options.New(t.Context(), sinks.Deps{Stream: "orders", Name: "out", SpoolDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	table := sink
	if perTopic {
		implements(t, sink, ability.Of(sink), want.perTopic)
		canceled, cancel := context.WithCancel(t.Context())
		cancel() // only the type matters, so the table need not open
		table, err = sinks.ForTopic(canceled, sink, "orders")
		if table == nil {
			t.Fatal(err)
		}
	}
	implements(t, table, ability.Of(table), want.sink)
	if t.Failed() || sink.Traits().Kind == "postgres" { // it needs a server for the other parts, so its package checks them
		return
	}
	writer := func(begin func() (sinks.Writer, error), names string) {
		w, err := begin()
		if err != nil {
			t.Fatal(err)
		}
		defer w.Discard()
		if sinks.KeepsLatest(options) {
			names = want.latestWriter
		}
		implements(t, w, ability.OfWriter(w), names)
	}
	writer(sink.Begin, want.writer)
	if rewriter := ability.Of(sink).TableRewriter; rewriter != nil {
		writer(rewriter.Rewrite, want.rewriter)
	}
	if !sinks.KeepsLatest(options) {
		return
	}
	err = ability.Of(table).Snapshotter.Snapshot(t.Context(), func(s sinks.Snapshot) error {
		implements(t, s, ability.OfSnapshot(s), want.latestSnapshot)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// implements expects exactly the named interfaces of a part. found is the result of package ability for it.
func implements(t *testing.T, part, found any, names string) {
	t.Helper()
	has := map[string]bool{}
	for field, value := range reflect.ValueOf(found).Fields() {
		has[field.Name] = !value.IsNil()
	}
	_, has["Folder"] = part.(sinks.Folder)
	if _, options := part.(sinks.Config); options {
		_, has["Keyed"] = part.(sinks.Keyed)
		_, has["ValueKeyed"] = part.(sinks.ValueKeyed)
	}
	want := strings.Fields(names)
	for _, name := range want {
		if !has[name] {
			t.Errorf("%T does not implement %s", part, name)
		}
	}
	for name, ok := range has {
		if ok && !slices.Contains(want, name) {
			t.Errorf("%T implements %s, which the table does not list", part, name)
		}
	}
}
