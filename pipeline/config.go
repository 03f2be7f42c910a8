package pipeline

import (
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline/schema"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// Config is the configuration of one stream. Package config explains the tags.
type Config struct {
	Name       string           `yaml:"name" required:"it names the stream's folders, metrics and state" pattern:"^[a-z0-9_-]{1,100}$" form:"up to 100 of a-z, 0-9, _ and -" example:"orders" doc:"The stream's name. Another name is another stream, which begins from the start."`
	Source     SourceConfig     `yaml:"source" required:"a stream reads from somewhere" doc:"Where the records come from; exactly one kind."`
	Raw        RawConfig        `yaml:"raw" required:"records are made durable here before the source is told that they are taken" doc:"The durable store that every record goes into first."`
	Budget     config.Size      `yaml:"budget" default:"64MiB" min:"1MiB" doc:"Bytes in flight between the source and raw, over all partitions of the stream. What is read ahead counts, too, a quarter of it at most."`
	Contract   ContractConfig   `yaml:"contract" doc:"What the stream's records are known to keep."`
	Dedup      DedupConfig      `yaml:"dedup" doc:"What becomes of records whose content another record had before. Only a cluster can tell, of one node at least."`
	Decode     schema.Config    `yaml:"decode" doc:"What the records' values are: for sinks with a column for each field, and for raw cat --decode, which prints them as JSON."`
	Sinks      []SinkConfig     `yaml:"sinks" doc:"Where the records go from raw; may be empty, raw alone is an archive."`
	Quarantine QuarantineConfig `yaml:"quarantine" doc:"Where people can look at rejected records."`
	Recovery   RecoveryConfig   `yaml:"recovery" doc:"How what a sink missed is filled in."`
}

// SourceConfig is one of the kinds of sources.
type SourceConfig struct {
	config.Choice[sources.Config] `choice:"source"`
}

// RawConfig configures the raw store.
type RawConfig struct {
	To           config.Location `yaml:"to" required:"it is where raw lies" example:"file:///var/lib/twgd/raw" doc:"A directory, or a bucket: s3://bucket/prefix?region=…&endpoint=…&use_path_style=true."`
	Shared       bool            `yaml:"shared" default:"false" doc:"For a directory: true where every node sees the same one. Nodes then take partitions over from each other, as in a bucket."`
	Compression  string          `yaml:"compression" auto:"snappy in a directory of one process, zstd on object storage and with shared: true" enum:"zstd|snappy|deflate|null" example:"#snappy" doc:"The Avro codec of the segments: snappy takes a quarter of the CPU of zstd, and twice the space. DuckDB and polars cannot read zstd."`
	Flush        FlushConfig     `yaml:"flush" doc:"When a commit is made, whichever comes first."`
	Retain       config.Duration `yaml:"retain" default:"0s" example:"#90d" doc:"How long records are kept; 0s: for ever. Older ones are deleted once every sink of the stream has them, whole segments at a time."`
	RetainBytes  config.Size     `yaml:"retain_bytes" default:"0B" example:"#2TiB" doc:"How much is kept of all partitions together, as stored and without logs; 0B: no limit. The oldest segments are deleted once every sink has them, even if they are younger than retain."`
	RetainAtMost config.Duration `yaml:"retain_at_most" default:"0s" example:"#120d" doc:"When records are deleted even if a sink does not have them yet; 0s: never. It never gets them then: an audit says so."`
	Fold         config.Duration `yaml:"fold" default:"1d" min:"1s" max:"7d" doc:"On object storage and with shared: true, how often what each node has stored of all its partitions is copied into segments of one partition each. The objects that it was in are deleted as much later."`
}

// FlushConfig limits what one commit to raw holds.
type FlushConfig struct {
	Bytes   config.Size     `yaml:"bytes" default:"16MiB" min:"1KiB" max:"1GiB" doc:"Bytes before compression."`
	Records int             `yaml:"records" default:"50000" min:"1" doc:"Records."`
	Age     config.Duration `yaml:"age" auto:"100ms in a directory, 5s on object storage, where each commit is a request" min:"1ms" max:"1d" example:"#100ms" doc:"Time since the first record: the least delay of the source's acknowledgement."`
}

// ContractConfig states what the producers guarantee.
type ContractConfig struct {
	Unique bool `yaml:"unique" default:"false" doc:"No two distinct events have equal content, as dedup.on compares it. Only who knows the producers can say so; dropping needs it."`
}

// DedupConfig says which records of a stream count as duplicates, and what happens to them.
type DedupConfig struct {
	Mode       string          `yaml:"mode" default:"none" enum:"none|measure|drop" doc:"measure counts records whose content another record had within the window; drop also leaves them out of the sinks. Raw has every record in any case."`
	Window     config.Duration `yaml:"window" default:"5m" min:"1s" max:"1d" doc:"How long a content is remembered: as long as the producers go on trying, not more."`
	On         string          `yaml:"on" default:"value" enum:"value|fields" doc:"What is compared: the whole value, byte by byte, or fields of a JSON value."`
	Fields     []string        `yaml:"fields" form:"names of members with dots between them, such as pay.sum" pattern:"^[^.$\\[\\]][^.\\[\\]]*(\\.[^.\\[\\]]+)*$" example:"#[order_id, meta.attempt]" doc:"The fields, as dotted paths, with on: fields. A record without one of them is never a duplicate."`
	Timeout    config.Duration `yaml:"timeout" default:"250ms" min:"10ms" max:"2s" doc:"How long the cluster may take to say what was seen while the batches that wait for it hold more than a quarter of budget; below that it has 2s. Then a batch passes whole. At most half of window. Intake does not wait for it, sinks do."`
	MaxEntries int             `yaml:"max_entries" default:"5000000" min:"1000" max:"500000000" doc:"How many contents are remembered, about 33 bytes each on every node with a replica; beyond it the oldest are forgotten early."`
}

// SinkConfig is one sink of a stream, with the options of its kind.
type SinkConfig struct {
	Name      string          `yaml:"name" required:"it names the sink's coverage and metrics" pattern:"^[a-z0-9_-]{1,100}$" form:"up to 100 of a-z, 0-9, _ and -" doc:"The sink's name within the stream. Another name is another sink, which is filled from raw's beginning."`
	Deadline  config.Duration `yaml:"deadline" auto:"60s, and where files roll by age five times that age" min:"1s" max:"7d" example:"#5m" doc:"How long memory is held for a sink that does not answer; its rows wait in raw meanwhile. In a cluster also how old rows may get before all nodes write them together."`
	Queue     config.Size     `yaml:"queue" default:"64MiB" min:"1MiB" doc:"What may wait for the sink in memory, open files and row groups included. What does not fit is read from raw later."`
	MaxRecord config.Size     `yaml:"max_record" default:"64MiB" min:"1B" doc:"Larger records are quarantined for this sink; raw has them whole."`

	config.Choice[sinks.Config] `choice:"sink"`
}

// QuarantineConfig configures the view of rejected records. It may leave some out, and never blocks
// a sink.
type QuarantineConfig struct {
	To     config.Location `yaml:"to" auto:"the folder quarantine in node.data_dir" example:"file:///var/lib/twgd/quarantine" doc:"A directory or a bucket, as in raw.to."`
	Budget config.Size     `yaml:"budget" default:"64MiB" min:"64KiB" doc:"What may wait to be written; beyond it entries are shed and counted."`
}

// RecoveryConfig configures the replay from raw.
type RecoveryConfig struct {
	Quarantine string `yaml:"quarantine" default:"rehydrate" enum:"rehydrate|skip" doc:"Whether a replay writes quarantine entries too; with skip the view stays incomplete."`
	Window     int    `yaml:"window" default:"100000" min:"1000" max:"100000000" doc:"Offsets in a window of recovery, and in a file that fills a hole."`
}

// SinkNames lists the sinks in the order of the file.
func (s *Config) SinkNames() (names []string) {
	for i := range s.Sinks {
		names = append(names, s.Sinks[i].Name)
	}
	return names
}

// Active reports whether records are checked for duplicates.
func (x DedupConfig) Active() bool { return x.Mode == "measure" || x.Mode == "drop" }

// Complete fills in the defaults that depend on other keys.
func (s *Config) Complete(d *config.File, path, dataDir string) {
	if !d.Given(path + ".raw.flush.age") {
		s.Raw.Flush.Age = defaultFlushAge(s.Raw.To)
	}
	if !d.Given(path + ".raw.compression") {
		s.Raw.Compression = s.Raw.defaultCompression()
	}
	if !d.Given(path + ".quarantine.to") {
		s.completeQuarantine(d, path, dataDir)
	}
	for j := range s.Sinks {
		if k := &s.Sinks[j]; k.Options != nil && !d.Given(fmt.Sprintf("%s.sinks[%d].deadline", path, j)) {
			k.Deadline = deadline(k.Options.RollAge())
		}
	}
}

func (s *Config) completeQuarantine(d *config.File, path, dataDir string) {
	dir, err := filepath.Abs(dataDir)
	if err != nil {
		d.Problem(path+".quarantine.to", config.Problem{Text: "this key is missing, and no default can be made from node.data_dir"})
		return
	}
	s.Quarantine.To = config.Directory(filepath.Join(dir, "quarantine"))
	if d.Hidden("node.data_dir") {
		d.Hide(path + ".quarantine.to")
	}
}

// Retains reports whether raw deletes old records.
func (r *RawConfig) Retains() bool { return r.Retain > 0 || r.RetainBytes > 0 || r.RetainAtMost > 0 }

// rollBytes is the size at which raw begins a new file, or 0 for its default. A small limit needs small
// files, because the newest one of each partition stays.
func (r *RawConfig) rollBytes() int64 {
	if r.RetainBytes == 0 {
		return 0
	}
	return min(max(int64(r.RetainBytes)/1000, 1<<20), 128<<20)
}

// rollAge is the age at which raw begins a new file, so that an old one can be deleted soon after its time.
func (r *RawConfig) rollAge() time.Duration {
	if r.Retain > 0 {
		return time.Duration(r.Retain) / 10
	}
	return time.Duration(r.RetainAtMost) / 10
}

func defaultFlushAge(raw config.Location) config.Duration {
	if raw.Scheme() == "s3" {
		return config.Duration(5 * time.Second)
	}
	return config.Duration(100 * time.Millisecond)
}

func (r *RawConfig) defaultCompression() string {
	if r.To.Scheme() == "s3" || r.Shared {
		return "zstd"
	}
	return "snappy"
}

func deadline(roll time.Duration) config.Duration {
	if roll > 0 {
		return config.Duration(5 * roll)
	}
	return config.Duration(time.Minute)
}

// Check finds mistakes that involve several keys. clustered says that there is a cluster, which
// dedup needs.
func (s *Config) Check(d *config.File, path string, clustered bool) {
	if s.Source.Options != nil {
		s.Source.Options.Check(d.Report(path + ".source." + s.Source.Kind))
	}
	for j := range s.Sinks {
		s.Sinks[j].check(d, fmt.Sprintf("%s.sinks[%d]", path, j))
	}
	s.checkRetention(d, path+".raw.retain_at_most")
	s.checkTyped(d, path)
	s.checkDedup(d, path, clustered)
}

// checkRetention refuses to delete records that a sink would still get in time.
func (s *Config) checkRetention(d *config.File, path string) {
	most := s.Raw.RetainAtMost
	if most == 0 {
		return
	}
	if most < s.Raw.Retain {
		d.Problem(path, config.Problem{Found: most.String(), Text: fmt.Sprintf("it must be at least as long as raw.retain (%s)", s.Raw.Retain)})
	}
	for _, k := range s.Sinks {
		if most <= k.Deadline {
			d.Problem(path, config.Problem{Found: most.String(), Text: fmt.Sprintf("sink %s has until its deadline (%s) to write a record, and raw would delete it before", k.Name, k.Deadline)})
		}
	}
}

func (k *SinkConfig) check(d *config.File, path string) {
	if k.Options == nil {
		return
	}
	k.Options.Check(d.Report(path + "." + k.Kind))
	if age := k.Options.RollAge(); age > 0 && time.Duration(k.Deadline) <= 2*age {
		text := fmt.Sprintf("a file may be open for roll.age (%s) and must be stored well before the deadline of its first record: the deadline is more than twice that age", config.Duration(age))
		d.Problem(path+".deadline", config.Problem{Text: text, Found: d.Shown(path+".deadline", k.Deadline.String())})
	}
}

// checkTyped refuses sinks with a column for each field if nothing says what the values are.
func (s *Config) checkTyped(d *config.File, path string) {
	for j, k := range s.Sinks {
		if k.Options == nil || !k.Options.Typed() || s.Decode.Value.Given() || d.Noted(path+".decode.value") {
			continue
		}
		d.Problem(fmt.Sprintf("%s.sinks[%d].%s", path, j, k.Kind), config.Problem{
			Text:    "this sink has a column for each field, and nothing says what the values are: add decode.value to the stream",
			Allowed: "decode: {value: {registry: NAME}}, {value: {format: json}} or {value: {format: avro, schema: file:///…}}"})
	}
}

func (s *Config) checkDedup(d *config.File, path string, clustered bool) {
	x := s.Dedup
	if x.Mode == "drop" && !s.Contract.Unique && !d.Noted(path+".contract") && !d.Noted(path+".contract.unique") {
		d.Problem(path+".dedup.mode", config.Problem{Found: config.Quote(x.Mode), Text: "dropping is for streams whose producers never send two distinct events with equal content: " +
			"say so with contract.unique: true, or run mode: measure first, which counts and drops nothing"})
	}
	if x.Mode == "drop" && !clustered {
		d.Problem(path+".dedup.mode", config.Problem{Found: config.Quote(x.Mode), Text: "the cluster stores the dedup set, and cluster.size is 0: set it to 1 for a single node"})
	}
	if x.Active() && x.Timeout > x.Window/2 && !d.Noted(path+".dedup.window") && !d.Noted(path+".dedup.timeout") {
		d.Problem(path+".dedup.timeout", config.Problem{Found: d.Shown(path+".dedup.timeout", x.Timeout.String()),
			Text: fmt.Sprintf("a check is retried for up to this time, and its claims must not expire meanwhile: at most half of window (%s)", x.Window)})
	}
	x.checkFields(d, path+".dedup")
}

func (x DedupConfig) checkFields(d *config.File, path string) {
	switch {
	case x.On == "fields" && len(x.Fields) == 0:
		d.Problem(path+".fields", config.Problem{Text: "on: fields needs the fields to compare, such as [order_id]"})
	case x.On == "value" && len(x.Fields) > 0:
		d.Problem(path+".on", config.Problem{Found: config.Quote(x.On), Text: "fields are named, but the whole value would be compared: add on: fields"})
	}
	for i, f := range x.Fields {
		for j, g := range x.Fields[:i] {
			checkPair(d, fmt.Sprintf("%s.fields[%d]", path, i), f, fmt.Sprintf("%s.fields[%d]", path, j), g)
		}
	}
}

// checkPair finds two fields that cannot both be compared: equal ones, and one that contains the
// other.
func checkPair(d *config.File, at, f, first, g string) {
	line := d.Line(first)
	switch {
	case f == g:
		d.Problem(at, config.Problem{Text: fmt.Sprintf("a field is named twice: %s, in line %d, has it too", first, line)})
	case strings.HasPrefix(f, g+"."), strings.HasPrefix(g, f+"."):
		d.Problem(at, config.Problem{Found: config.Quote(f), Text: fmt.Sprintf("one of this field and %s, in line %d, contains the other: a field to compare cannot be an object", first, line)})
	}
}
