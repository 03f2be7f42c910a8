// Package postgres is the sink that writes rows into one table of a PostgreSQL database (12 or
// newer).
//
// Coverage is stored in the database too. Rows and the spans that they cover are committed in one
// transaction, so the table _twg_coverage always says what the table of rows holds. If a span is
// new, rows are copied straight into the table. If it may have been written before, they are merged
// by record id. A row that the database rejects is found, reported and left out; the other rows are
// stored.
//
// With keep: latest (latest_*.go), rows are merged by key instead. A table name with {topic}
// (topics*.go) gives each topic a Sink of its own.
//
// docs/internals/formats/postgres.md describes both tables and how to check one against the other.
package postgres

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/override"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/keyed"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// Options configure a sink. DSN, Table, Stream and Sink are required.
type Options struct {
	DSN      string  // a postgres:// URL or the key=value form; the environment and a service file are read as libpq does
	Table    string  // name or schema.name as they are stored, each in double quotes where it holds a dot; without a schema: the session's current one
	Create   bool    // make the table where it is missing and never held a row of this sink
	ReadOnly bool    // make no table, and say with sinks.ErrNotCreated that Create would
	ValueAs  ValueAs // the type of __kafka_value; Bytea by default
	KeyOnly  bool    // typed rows have of a record's metadata only what tells it from others
	Derived  bool    // typed rows come from a query
	Indexed  bool    // typed rows have the key (_twg_record_id, _twg_index), and a record may have several
	Stream   string  // with Sink the name under which coverage is kept
	Sink     string
	Client   string                                   // as in sinks.Deps; if set, other nodes can end this one's commits when it fails
	StreamID func(context.Context) (record.ID, error) // as in sinks.Deps; nil: always zero

	Latest     *Latest // keep one row per key; nil keeps one per record
	NotDurable bool    // commit rows without waiting for the server's disk
	ReplaceNUL bool    // typed rows store U+0000 as U+FFFD instead of being rejected

	PasswordFile string // read for each new connection; it replaces any other password

	ConnectTimeout time.Duration // for dial, TLS and login together, unless the DSN has connect_timeout; 10s by default
	// StatementTimeout is for one statement; 30s by default. A COPY gets a second more for each
	// MiB.
	StatementTimeout time.Duration
	IdleTimeout      time.Duration // time until an idle connection is closed; 2m by default
	// Log gets warnings about the table. It must name the sink itself. nil means slog.Default().
	Log *slog.Logger

	metadata  metacol.Policy
	rename    *topicname.Rules
	overrides *override.Options // nil unless some tables have their own key

	exactCreates   bool // as in sinks.Deps
	maxConnections int  // as in Config

	bySchema    bool // a topic names its schema
	sourceTypes bool // columns: source
	source      sourceColumns
}

// ValueAs is the type of the column __kafka_value.
type ValueAs string

// The types of __kafka_value.
const (
	Bytea ValueAs = "bytea" // the bytes as they are
	Text  ValueAs = "text"  // the bytes are UTF-8 without zero bytes
	JSONB ValueAs = "jsonb" // the bytes are a JSON document

	// Typed values have no such column, but one for each of their fields.
	Typed ValueAs = "typed"
)

func (o Options) withDefaults() Options {
	if o.ValueAs == "" {
		o.ValueAs = Bytea
	}
	for _, d := range []struct {
		field *time.Duration
		value time.Duration
	}{{&o.ConnectTimeout, 10 * time.Second}, {&o.StatementTimeout, 30 * time.Second}, {&o.IdleTimeout, 2 * time.Minute}} {
		if *d.field <= 0 {
			*d.field = d.value
		}
	}
	if o.maxConnections == 0 {
		o.maxConnections = 10
	}
	if o.Log == nil {
		o.Log = slog.Default()
	}
	return o
}

// Sink writes to one table. It is safe for concurrent use. Each running Commit holds one
// connection, from a pool that all sinks with the same DSN share.
type Sink struct {
	repairer
	opts   Options
	target string // for status, without secrets
	name   name
	pool   *poolClient

	unwatch func() // ends watchPeers; nil if that does not run

	topic   string // the only one that the table holds, if the sink has a table per topic
	badName error  // why that topic cannot have a table

	accepts      sinks.Accepts // may be nil
	needsEarlier atomic.Bool   // a rewrite has found rows that need values from records which it may have passed

	toldKept sync.Once // warns about columns that a rewrite leaves alone

	triggers triggerWatch

	mu struct {
		sync.Mutex
		table *table          // result of the last successful Open; nil before
		stale bool            // an error suggests that the table was altered: Commit opens it again
		left  map[string]bool // fields that loads had and the table has no column for
		id    record.ID       // of the stream; zero until it is known

		collisions map[collision]bool          // that were logged
		spans      map[sinks.Misfit]bool       // likewise; see tally
		keyRuns    map[record.Partition]keyRun // as of the last commit; nil until one is not empty
	}
}

var (
	_ sinks.Sink      = (*Sink)(nil)
	_ sinks.Linked    = (*Sink)(nil)
	_ sinks.Selective = (*Sink)(nil)
)

var errBadDSN = errors.New("invalid DSN: expected a postgres:// URL or key=value pairs, with valid options and existing files (not shown, because it may contain a password)")

// New creates a sink without connecting. An error means invalid options, and never shows a
// password.
func New(opts Options) (*Sink, error) {
	opts = opts.withDefaults()
	if opts.Stream == "" || opts.Sink == "" {
		return nil, errors.New("postgres: stream and sink names are required")
	}
	switch opts.ValueAs {
	case Bytea, Text, JSONB, Typed:
	default:
		return nil, fmt.Errorf("postgres: value_as is %q, want bytea, text or jsonb", opts.ValueAs)
	}
	n, err := parseName(opts.Table)
	if err != nil {
		return nil, fmt.Errorf("postgres: table: %w", err)
	}
	config, err := pgconn.ParseConfig(opts.DSN)
	if err != nil {
		return nil, fmt.Errorf("postgres: dsn: %w", errBadDSN) // the driver's error quotes the DSN
	}
	s := &Sink{opts: opts, name: n, pool: newPoolClient(config, opts)}
	s.repairer = func(string) *Sink { return s }
	s.target = fmt.Sprintf("postgres://%s/%s/%s", address(config), config.Database, n)
	return s, nil
}

// Traits implements sinks.Sink.
func (s *Sink) Traits() sinks.Traits {
	return sinks.Traits{Kind: "postgres", Target: s.target}
}

// Connections implements sinks.Linked. It counts those of the whole pool, since the sink may use any of them.
func (s *Sink) Connections() int64 { return s.pool.shared.dialed.Load() }

// LeftOut implements sinks.Selective.
func (s *Sink) LeftOut() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.mu.left))
}

// Begin implements sinks.Sink.
func (s *Sink) Begin() (sinks.Writer, error) {
	t := s.table()
	if t == nil {
		return nil, &sinks.Error{Kind: sinks.Retry, Reason: "postgres: the table has not been opened yet"}
	}
	return newLoad(s, t.layout), nil
}

// Close ends the sink's sessions at once. A running Commit fails with Retry.
func (s *Sink) Close() error {
	if s.unwatch != nil {
		s.unwatch()
	}
	s.pool.close()
	return nil
}

func (s *Sink) table() *table {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.table
}

func (s *Sink) setTable(t *table) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.table, s.mu.stale, s.mu.left = t, len(t.lacks) > 0, map[string]bool{}
}

func (s *Sink) isStale() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.stale
}

func (s *Sink) setStale() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.stale = true
}

// session runs f with a connection. f must not start another session.
func (s *Sink) session(ctx context.Context, doing string, f func(*session) error) error {
	return s.sessionFor(ctx, ordinary, doing, f)
}

func (s *Sink) sessionFor(ctx context.Context, p purpose, doing string, f func(*session) error) error {
	if err := s.pool.run(ctx, p, s.opts.StatementTimeout, f); err != nil {
		return s.failure(doing, err)
	}
	return nil
}

// Config is the section postgres of a stream's configuration. Package config explains the tags.
type Config struct {
	DSN              string           `yaml:"dsn" reach:"none" required:"set the database connection string" secret:"true" pattern:"^(postgres|postgresql)://|=" form:"postgres://user:password@host:5432/database or host=… dbname=…" example:"${PG_DSN:-postgres://localhost:5432/postgres}" doc:"Connection string, as a URL or key=value pairs."`
	PasswordFile     string           `yaml:"password_file" reach:"none" pernode:"true" default:"" example:"#/run/secrets/token" doc:"File with the password or token, which is read for each new connection. It replaces a password in dsn or the environment."`
	Table            string           `yaml:"table" reach:"planned" reload:"refused" required:"set the destination table" pattern:"." form:"a name, or schema.name" example:"orders" doc:"Destination table, optionally qualified with a schema. {topic} in the table's name gives each topic its own table. With keep: latest, {schema}.{table} also takes the schema from the topic, up to its first dot. If it has rows but no unique index on _twg_record_id, only the sink that wrote them can use it, under the same name."`
	RenameTopic      *topicname.Rules `yaml:"rename_topic" reach:"new_records" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Create           bool             `yaml:"create" reach:"none" default:"true" doc:"Create the table on first start if it is missing. With typed rows, also add columns for new fields, which requires ownership of the table."`
	Rows             string           `yaml:"rows" reach:"planned" setting:"layout" reload:"refused" default:"bytes" enum:"bytes|typed" doc:"Row format: bytes stores the value in __kafka_value; typed stores each field in its own column and requires decode.value. With from, the default is typed."`
	Columns          string           `yaml:"columns" reach:"new_rows" default:"decoded" enum:"decoded|source|jdbc|jdbc_quoted" doc:"Names and types of the columns that the sink adds. decoded: lower-case names and wide types, with arrays as jsonb. source: those of the table in a Postgres source; it requires keep: latest. jdbc: lower-case names and the types of Kafka Connect's JDBC sinks, whose timestamp columns store instants in UTC. jdbc_quoted: the same, but names keep their capital letters."`
	Metadata         string           `yaml:"metadata" reach:"new_rows" default:"all" enum:"all|key|offset|source" doc:"Metadata columns of typed rows. source: those that identify a row, and the key, headers, timestamp and tombstone flag if the source has them; an existing destination keeps its columns. key: only _twg_record_id, __kafka_topic, __kafka_partition, __kafka_offset and __kafka_tombstone. offset: as key, without _twg_record_id, and with __kafka_tombstone only if a row can be a delete. The default in version 2 is source."`
	MetadataPosition string           `yaml:"metadata_position" reach:"new_rows" default:"first" enum:"first|last" doc:"Whether the metadata columns of typed rows come before or after the fields, in a new destination. The default in version 2 is last."`
	ValueAs          string           `yaml:"value_as" reach:"planned" setting:"layout" default:"bytea" enum:"bytea|text|jsonb" doc:"The type of __kafka_value. With text and jsonb a value that the type cannot hold is quarantined."`
	Keep             string           `yaml:"keep" reach:"planned" setting:"layout" default:"all" enum:"all|latest" doc:"all appends a row for each record. latest keeps one row per key: a later record replaces it, and a delete removes it."`
	Key              *[]string        `yaml:"key" reach:"planned" setting:"layout" doc:"Columns that identify a row with keep: latest. Default: the table's primary key; for a new table, all fields of decode.key, or else the bytes of the key."`
	KeyFrom          string           `yaml:"key_from" reach:"planned" setting:"layout" default:"key" enum:"key|value" doc:"Whether the key columns are filled from the record's key or from its value. value requires key, and either unwrap: debezium or deletes: ignore."`
	Overrides        *override.Rules  `yaml:"overrides" reach:"planned" setting:"layout" since:"0.7.0" example:"#" doc:"With a table per topic, gives the tables that match a pattern their own key and key_from. The first match applies. This sink refuses partition_by."`
	Deletes          string           `yaml:"deletes" reach:"planned" setting:"row" default:"apply" enum:"apply|ignore" doc:"Whether tombstones and Debezium's deletes remove the row with keep: latest."`
	AllowMerges      bool             `yaml:"allow_merges" reach:"new_records" default:"false" example:"#true" doc:"With keep: latest, records with different keys or topics are meant to replace each other's rows, and times in a key may be cut to microseconds. Otherwise the sink counts such rows and warns, or blocks the topic if it can tell in advance."`
	NUL              string           `yaml:"nul" reach:"planned" setting:"row" default:"reject" enum:"reject|replace" doc:"Handling of the character U+0000 in typed rows, which PostgreSQL cannot store in text or jsonb. reject: reject the record. replace: store U+FFFD instead."`
	Retain           config.Duration  `yaml:"retain" reach:"new_records" since:"0.6.0" default:"0s" example:"#90d" doc:"Retention period for rows; 0s keeps them forever. A row is deleted once its record and all earlier records of its partition are older than this. If the sink has rows, a new or shorter period takes effect only after twgd apply --allow-loss."`
	MaxConnections   int              `yaml:"max_connections" reach:"none" default:"10" min:"3" max:"1000" doc:"Size of the connection pool on each node. All sinks with the same dsn, password_file and max_connections share one pool."`
	Batch            BatchConfig      `yaml:"batch" reach:"none" pernode:"true" doc:"Commit thresholds. A transaction is committed when either is reached."`

	derived bool // the sink takes a derived table
	stream  metacol.Stream
}

// BatchConfig says when a transaction is committed.
type BatchConfig struct {
	Rows int             `yaml:"rows" reload:"live" default:"25000" min:"1" max:"10000000" doc:"Number of rows that triggers a commit."`
	Age  config.Duration `yaml:"age" reload:"live" default:"50ms" min:"1ms" max:"1h" doc:"Time since the first record that triggers a commit. If commits are slow, it grows to ten times the commit duration, up to 1s."`
}

// Check reports a table name or a DSN that cannot be parsed.
func (c *Config) Check(report func(key, found, problem string)) {
	syntax := topicname.Identifier
	if c.KeepsLatest() { // checkKeep refuses quoted braces too
		syntax = topicname.Plain
	}
	topicname.CheckPlaceholders(report, "table", c.pattern(), syntax, topicname.Placeholder)
	if n, err := parseName(c.Table); c.Table != "" && err != nil {
		report("table", "", "invalid table name: "+err.Error())
	} else if strings.Contains(n.schema, topicPlaceholder) {
		report("table", "", "{topic} can only be part of the table's name, not of its schema")
	}
	c.RenameTopic.Check(c.pattern(), report)
	c.checkSource(report)
	c.checkKeep(report)
	c.TableOptions().Rules.Check(c.pattern(), report, c.checkOverride)
	c.metadata().Check(c.Typed(), report)
	if c.NUL == "replace" && !c.Typed() {
		report("nul", "", "replace needs rows: typed; with rows: bytes, value_as: bytea stores any value")
	}
	if _, err := pgconn.ParseConfig(string(c.DSN)); c.DSN != "" && err != nil {
		report("dsn", "", errBadDSN.Error()) // the driver's error quotes the DSN
	}
}

// latest returns the options of keep: latest. Key is a pointer so that Config stays comparable.
func (c *Config) latest() *keyed.Options {
	o := &keyed.Options{FromValue: c.KeyFrom == "value", IgnoreDeletes: c.Deletes == "ignore", AllowMerges: c.AllowMerges}
	if c.Key != nil {
		o.Key = *c.Key
	}
	return o
}

func (c *Config) checkKeep(report func(key, found, problem string)) {
	c.latest().Check(c.KeepsLatest(), c.Typed(), report)
	if c.KeepsLatest() && strings.ContainsAny(strings.ReplaceAll(c.pattern(), topicPlaceholder, ""), "{}") {
		// Topics would share one table, and overwrite each other's rows.
		report("table", "", "unknown placeholder; only {topic} is replaced")
	}
}

// KeepsLatest implements sinks.Folder.
func (c *Config) KeepsLatest() bool { return c.Keep == "latest" }

// DeletesBy implements sinks.ValueKeyed.
func (c *Config) DeletesBy() []string { return c.latest().DeletesBy() }

// Relaxed implements sinks.Relaxable.
func (c *Config) Relaxed() string {
	return "a server crash can lose its last commits, which are then rewritten from raw"
}

// Apart returns false: all nodes use the same database.
func (c *Config) Apart() bool { return false }

// RollAge returns 0: the sink writes no files.
func (c *Config) RollAge() time.Duration { return 0 }

func (c *Config) metadata() metacol.Policy {
	return metacol.Policy{Metadata: c.Metadata, Position: c.MetadataPosition, Latest: c.KeepsLatest(), Stream: c.stream}
}

// RetainsRows returns the period of the option retain, or 0 if rows are kept forever.
func (c *Config) RetainsRows() time.Duration { return time.Duration(c.Retain) }

// Typed implements sinks.Config.
func (c *Config) Typed() bool { return c.Rows == "typed" }

// mostCopied bounds one COPY, so that large rows do not gather by the thousand.
const mostCopied = 8 << 20

// CommitAt implements sinks.Config.
func (c *Config) CommitAt() sinks.Roll {
	return sinks.Roll{Rows: int64(c.Batch.Rows), Bytes: mostCopied, Age: time.Duration(c.Batch.Age)}
}

// New implements sinks.Config.
func (c *Config) New(_ context.Context, d sinks.Deps) (sinks.Sink, error) {
	as := ValueAs(c.ValueAs)
	if c.Typed() {
		as = Typed
	}
	var keep *Latest
	if c.KeepsLatest() {
		keep = (*Latest)(c.latest())
	}
	s, err := New(Options{DSN: string(c.DSN), PasswordFile: c.PasswordFile, Table: c.pattern(), rename: c.RenameTopic, overrides: c.keyOverrides(), Create: c.Create, ReadOnly: d.ReadOnly, ValueAs: as, metadata: c.metadata(), Derived: c.derived, Indexed: d.Indexed,
		Stream: d.Stream, Sink: d.Name, Client: d.Client, StreamID: d.StreamID, Log: d.Log, Latest: keep, NotDurable: d.NotDurable, ReplaceNUL: c.NUL == "replace",
		exactCreates: d.ExactCreates, maxConnections: c.MaxConnections, bySchema: c.Table == schemaAndTable, sourceTypes: c.NeedsDefinitions(),
		source: sourceColumns{jdbc: jdbcStyles[c.Columns]}})
	if err != nil {
		return nil, err
	}
	if d.Peers != nil {
		s.watchPeers(d.Peers)
	}
	if s.name.perTopic() {
		return newTopicTables(s), nil
	}
	return s, nil
}

// Target is the server, the database and the table. Where the DSN leaves the server or the database
// to the environment, whatever else it says stands for them, passwords excepted. A stream's name
// plays no part, since all rows of a table lie together, unless the table depends on the stream's topics.
func (c *Config) Target(stream string) string {
	if c.DSN == "" || c.Table == "" {
		return ""
	}
	if strings.Contains(c.pattern(), topicPlaceholder) {
		return c.target() + " of stream " + stream
	}
	return c.target()
}

func (c *Config) target() string {
	said := c.parameters()
	if said["host"] != "" && said["dbname"] != "" {
		return "postgres://" + said["host"] + ":" + said["port"] + "/" + said["dbname"] + "/" + c.qualified()
	}
	var rest []string
	for key, value := range said {
		if key != "password" && key != "sslpassword" {
			rest = append(rest, key+"="+value)
		}
	}
	slices.Sort(rest)
	return "postgres:" + strings.Join(rest, " ") + "/" + c.qualified()
}

// parameters returns the parameters of the DSN, named as in its key=value form.
func (c *Config) parameters() map[string]string {
	said := map[string]string{"port": "5432"}
	if _, rest, ok := strings.Cut(c.DSN, "://"); ok {
		readURL(rest, said)
	} else {
		for _, m := range regexp.MustCompile(`(\w+)\s*=\s*('(?:[^'\\]|\\.)*'|\S*)`).FindAllStringSubmatch(c.DSN, -1) {
			said[m[1]] = strings.Trim(m[2], "'")
		}
	}
	said["host"] = strings.ToLower(said["host"])
	return said
}

// readURL parses a DSN after its scheme. A DSN may name several hosts with ports, which package url
// cannot parse.
func readURL(rest string, said map[string]string) {
	rest, query, _ := strings.Cut(rest, "?")
	servers, database, _ := strings.Cut(rest, "/")
	servers = servers[strings.LastIndexByte(servers, '@')+1:]
	said["host"], said["dbname"] = servers, database
	if i := strings.LastIndexByte(servers, ':'); i >= 0 && !strings.ContainsAny(servers, ",") && !strings.HasSuffix(servers, "]") {
		said["host"], said["port"] = servers[:i], servers[i+1:]
	}
	values, err := url.ParseQuery(query)
	if err != nil {
		return // the driver reports the error
	}
	for key := range values {
		said[key] = values.Get(key)
	}
}

// qualified returns the table with its schema. The default is public, the first schema of a session
// unless it was changed.
func (c *Config) qualified() string {
	if strings.Contains(c.Table, ".") {
		return c.Table
	}
	return "public." + c.Table
}
