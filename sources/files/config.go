// Package files reads JSON, CSV, XML, Parquet, Avro and Arrow files from a directory or a bucket.
//
// Package discover turns files and their growth into numbered parts, which package catalog stores
// beside raw. Each shard is one log of package driver, and its cursor is a part and a position in it.
package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/files/internal/csv"
	"github.com/stream-arrow/twgd/sources/files/internal/discover"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
	"github.com/stream-arrow/twgd/sources/internal/split"
)

// Config is the section source.files of a stream's configuration. Package config explains the tags.
type Config struct {
	From      config.Location    `yaml:"from" reach:"none" origin:"true" pernode:"query" required:"name the directory, file or bucket to read" example:"file:///data/in" doc:"Directory, bucket prefix or single file. Subdirectories are read too. Nothing is written there."`
	Format    string             `yaml:"format" reach:"new_rows" default:"" enum:"|ndjson|json|csv|xml|parquet|avro|arrow" doc:"Format of all files. If empty, each file's extension decides, and XML is read only if from names one .xml file. ndjson also reads arrays and indented JSON that it recognizes, and json never reads by line. gzip and zstd are always detected."`
	Include   []string           `yaml:"include" reach:"new_records" origin:"true" example:"#['*.csv']" doc:"Read only files whose name, path or directory matches one of these patterns. ** stands for any number of directories."`
	Exclude   []string           `yaml:"exclude" reach:"new_records" example:"#[archive]" doc:"Ignore files whose name, path or directory matches one of these patterns."`
	Links     string             `yaml:"links" reach:"new_records" default:"any" enum:"any|inside" example:"#inside" doc:"Which symbolic links to files are followed in a directory. inside refuses those that lead out of it, or out of the directory of a single file."`
	Topic     string             `yaml:"topic" reach:"new_rows" default:"" doc:"Topic of the records, which names tables and folders. If empty, the stream's name is used."`
	Key       string             `yaml:"key" reach:"new_rows" default:"" doc:"Top-level field that becomes the record key, for twgd forget --key."`
	RateLimit int                `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum records per second on each node. 0 means no limit."`
	Shards    int                `yaml:"shards" reach:"none" default:"4" min:"1" max:"256" doc:"Number of partitions that new files are spread over. Nodes share them. The default is 1 if a sink has keep: latest. With 1, files are read strictly in the order of their discovery."`
	Poll      config.Duration    `yaml:"poll" reach:"none" default:"0s" max:"24h" doc:"Interval between listings. 0s means 1s for a directory and 10s for a bucket."`
	Settle    config.Duration    `yaml:"settle" reach:"none" default:"5s" max:"24h" doc:"How long a binary or compressed file, or a document, must be unchanged before it is read, and how long a new CSV file is given to show its layout. With --once, it is the wait for a last line without a newline, and other waits last at most 1s."`
	LastLine  config.Duration    `yaml:"last_line" reach:"new_records" default:"1m" max:"720h" doc:"How long a text file must be unchanged before a last line without a newline is read. A complete JSON object waits only for settle."`
	OnError   string             `yaml:"on_error" reach:"new_records" default:"stop" enum:"stop|skip" doc:"What to do with a corrupt or ambiguous file: report its shard as blocked until the cause is fixed, or record a gap and continue."`
	Encoding  string             `yaml:"encoding" reach:"new_rows" default:"utf-8" enum:"utf-8|windows-1250|windows-1251|windows-1252|iso-8859-1|iso-8859-2|iso-8859-15|macintosh" doc:"Encoding of text files that are not recognizably UTF-8 or UTF-16."`
	MaxLine   config.Size        `yaml:"max_line" reach:"new_records" default:"16MiB" min:"1KiB" max:"64MiB" doc:"Maximum size of a line, a CSV row, or a record of a document."`
	CSV       csv.Options        `yaml:"csv" reach:"new_rows" doc:"Layout of CSV files."`
	JSON      format.JSONOptions `yaml:"json" reach:"new_rows" doc:"Layout of JSON files."`
	XML       format.XMLOptions  `yaml:"xml" reach:"new_rows" doc:"Layout of XML files."`

	Snapshot bool `yaml:"snapshot" reach:"new_rows" default:"false" example:"#true" doc:"The source is one file with a whole table, and each new version of it replaces all earlier rows. Every sink needs keep: latest."`

	SampleTypes   bool `yaml:"sample_types" reach:"new_rows" default:"false" doc:"Decide the types of new columns from up to 256 MiB of the text files: bigint, double, boolean, date, timestamp or text. Markers such as NA are then null, except in text columns. If false, each column's first value decides."`
	FolderColumns bool `yaml:"folder_columns" reach:"new_rows" default:"false" doc:"Add a column for each directory named name=value below from, as Hive, Spark and DuckDB write them, to the rows of files that are discovered from now on."`

	declared map[string]string // column types by name
}

var (
	traits    = sources.Traits{Kind: "files", Replayable: true}
	topicName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,248}$`)
)

// originID does not depend on Config.From. Cursors refer to the catalog, which recognizes files by
// name and content, so they stay valid if the directory moves.
const originID = "catalog"

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	checkPatterns(report, "include", c.Include)
	checkPatterns(report, "exclude", c.Exclude)
	if jsonpath.Option("json.records", c.JSON.Records, report) != nil && !slices.Contains([]string{"", format.NDJSON, format.JSON}, c.format()) {
		report("json.records", c.JSON.Records, "has no effect with format: "+c.format())
	}
	if err := split.CheckXMLRecords(c.XML.Records); err != nil {
		report("xml.records", c.XML.Records, err.Error())
	} else if c.XML.Records != "" && c.format() != format.XML {
		report("xml.records", c.XML.Records, "requires format: xml")
	}
	if c.confined() && c.From != "" && c.From.Scheme() != "file" {
		report("links", c.Links, "a bucket has no symbolic links; remove this key")
	}
	if c.Snapshot && c.OnError == "skip" {
		report("on_error", c.OnError, "the rows before an error would replace a complete snapshot without blocking the stream; remove this key")
	}
	if c.Topic != "" && !topicName.MatchString(c.Topic) {
		report("topic", c.Topic, "use at most 249 letters, digits, dots, hyphens and underscores")
	}
}

// format returns the format of all files, or an empty string. XML cannot be mixed with other formats,
// because typed sinks decode all values of a stream as XML or none.
func (c *Config) format() string {
	if c.Format == "" && discover.IsXML(string(c.From)) {
		return format.XML
	}
	return c.Format
}

func checkPatterns(report sources.Report, key string, patterns []string) {
	for i, p := range patterns {
		if err := discover.CheckPattern(p); err != nil {
			report(fmt.Sprintf("%s[%d]", key, i), p, err.Error())
		}
	}
}

// Reads implements sources.Config. Streams do not take files from each other.
func (c *Config) Reads() (servers []string, group string, topics []string, pattern string) {
	return nil, "", nil, ""
}

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[record.Partition]record.Span, error) {
	return nil, errors.ErrUnsupported
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	d := sources.Description{Traits: traits, Position: sources.PositionInRaw, Passive: true, XML: c.format() == format.XML, Snapshots: c.Snapshot}
	if c.From.Scheme() == "file" && !c.confined() {
		d.Note = "symbolic links may lead out of from, so whoever can write there can have twgd load any file that it can read; set links: inside"
	}
	return d
}

func (c *Config) confined() bool { return c.Links == "inside" }

func (c *Config) open(ctx context.Context) (folder.Folder, error) {
	return folder.Open(ctx, string(c.From), c.confined())
}

// Unshard implements sources.Sharded.
func (c *Config) Unshard() { c.Shards = 1 }

// Unordered implements sources.Sharded.
func (c *Config) Unordered() bool { return c.Shards > 1 }

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	f, err := c.open(context.Background())
	if err != nil {
		return nil, err
	}
	opt := driver.Options{Traits: traits, ID: originID, Leased: true, Rate: float64(c.RateLimit)}
	return driver.New(newOrigin(c, f, deps), opt, deps), nil
}

// onceSettle replaces a longer Config.Settle in a single pass.
const onceSettle = time.Second

func (c *Config) discovery(once bool) discover.Options {
	o := discover.Options{
		Selection: discover.Selection{Format: c.format(), Include: c.Include, Exclude: c.Exclude},
		Shards:    c.Shards, Skip: c.OnError == "skip", Once: once, Markers: c.SampleTypes, Snapshots: c.Snapshot,
		Text: format.Options{Key: c.Key, CodePage: c.Encoding, MaxLine: int(c.MaxLine), CSV: c.csvOptions(), JSON: c.JSON, XML: c.XML, FolderColumns: c.FolderColumns},
	}
	settle, lastLine := time.Duration(c.Settle), time.Duration(c.LastLine)
	switch {
	case !once:
		o.Settle, o.LastLine = settle, lastLine
	case strings.HasPrefix(string(c.From), "file:"): // an object in a bucket is complete when it appears
		o.Settle, o.LastLine = min(settle, onceSettle), min(settle, lastLine)
	}
	return o
}

func (c *Config) poll(f folder.Folder) time.Duration {
	if f.Local() {
		return cmp.Or(time.Duration(c.Poll), time.Second)
	}
	return cmp.Or(time.Duration(c.Poll), 10*time.Second)
}

// Probe implements sources.Config. It lists the files, and reads a byte of the first one and of each link.
func (c *Config) Probe(ctx context.Context) error {
	f, err := c.open(ctx)
	if err != nil {
		return err
	}
	defer f.Close()
	listing, err := f.List(ctx)
	if err != nil {
		return fmt.Errorf("listing the files: %w", err)
	}
	selection := c.discovery(false).Selection
	for _, name := range slices.Sorted(maps.Keys(listing.Unreadable)) {
		if !selection.Excludes(name) {
			return fmt.Errorf("%s: %w", name, listing.Unreadable[name])
		}
	}
	if _, err := selection.Snapshot(listing); err != nil && c.Snapshot {
		return err
	}
	var first *folder.Entry
	tables := selection.Tables(listing)
	for i, e := range listing.Entries {
		if selection.Matches(e) && e.Size > 0 && selection.FormatOf(e.Name) != "" {
			if err := tables.Check(e.Name); err != nil {
				return fmt.Errorf("%s: %w", e.Name, err)
			}
			if e.Link {
				if err := readByte(ctx, f, e); err != nil {
					return err
				}
			}
			first = cmp.Or(first, &listing.Entries[i])
		}
	}
	if first != nil {
		return readByte(ctx, f, *first)
	}
	if census := selection.Count(listing, nil); census.Selected == 0 && census.Ignored > 0 {
		return fmt.Errorf("%w (%s)", sources.ErrNothingSelected, describeIgnored(ctx, f, listing, census))
	}
	return nil
}

// describeIgnored returns the example of a census. It examines a file with an unknown extension, so that the advice suits its content.
func describeIgnored(ctx context.Context, f folder.Folder, listing folder.Listing, census discover.Census) string {
	name, unknown := census.Unknown()
	if !unknown {
		return census.Example
	}
	e := listing.Entries[slices.IndexFunc(listing.Entries, func(e folder.Entry) bool { return e.Name == name })]
	data, err := f.Open(ctx, e.Name, e.Stat)
	if err != nil {
		return census.Example
	}
	defer data.Close()
	found, err := format.Recognize(format.File{Name: name, Data: data, Size: e.Size, Buffer: data.Buffer()})
	if err != nil {
		return fmt.Sprintf("%s: unknown file extension, and %v", name, err)
	}
	return census.Example + ": " + found
}

func readByte(ctx context.Context, f folder.Folder, e folder.Entry) error {
	data, err := f.Open(ctx, e.Name, e.Stat)
	if err == nil {
		defer data.Close()
		_, err = data.ReadAt(make([]byte, 1), 0)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", e.Name, err)
	}
	return nil
}
