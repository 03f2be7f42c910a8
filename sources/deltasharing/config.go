// Package deltasharing reads a table from a Delta Sharing server: a snapshot, and then the files that
// later versions add.
//
// Package tablefeed stores the lists of files and reads them in shards. Signed URLs and partition
// values are not in those lists: each node requests them from the server when it opens a file.
package deltasharing

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/deltasharing/internal/protocol"
	"github.com/stream-arrow/twgd/sources/internal/tablefeed"
)

// Config is the section source.delta_sharing of a stream's configuration. Package config explains the tags.
type Config struct {
	Profile     string          `yaml:"profile" reach:"none" pernode:"true" required:"name the profile file from the provider" example:"/etc/twgd/open.share" doc:"Path of the profile file, with the endpoint and a bearer token or OAuth client credentials. It can be replaced while twgd runs."`
	Table       string          `yaml:"table" reach:"new_records" origin:"true" required:"name the table as share.schema.table" example:"share.schema.table" doc:"Table to read, as share.schema.table."`
	FromVersion int             `yaml:"from_version" reach:"new_records" default:"0" min:"0" doc:"If not 0, read no snapshot, only the rows that this version and later ones add. If an existing stream has not reached it, the versions before it are recorded as a gap."`
	OnDelete    string          `yaml:"on_delete" reach:"new_records" default:"stop" enum:"stop|skip|read" doc:"What to do with a version that deletes or updates rows: report the stream as blocked, or record a gap and then skip or read the files that it adds."`
	OnError     string          `yaml:"on_error" reach:"new_records" default:"stop" enum:"stop|skip" doc:"What to do with a corrupt or deleted file: report its shard as blocked, or record a gap and continue."`
	Topic       string          `yaml:"topic" reach:"new_rows" default:"" doc:"Topic of the records, which names tables and folders. If empty, the stream's name is used."`
	Key         string          `yaml:"key" reach:"new_rows" default:"" doc:"Top-level column that becomes the record key, for twgd forget --key."`
	RateLimit   int             `yaml:"rate_limit" reach:"none" pernode:"true" default:"0" min:"0" doc:"Maximum records per second on each node. 0 means no limit."`
	Shards      int             `yaml:"shards" reach:"none" default:"4" min:"1" max:"256" doc:"Number of partitions that new files are spread over. Nodes share them. The default is 1 if a sink has keep: latest. With 1, versions are read strictly in order."`
	Poll        config.Duration `yaml:"poll" reach:"none" default:"30s" min:"100ms" max:"24h" doc:"Interval at which each node asks for the table's version. Providers may throttle intervals below 10s."`

	transport http.RoundTripper // nil except in tests
}

var traits = sources.Traits{Kind: "delta_sharing", Replayable: true}

func (c *Config) feed() tablefeed.Options {
	return tablefeed.Options{Topic: c.Topic, Shards: c.Shards, RateLimit: c.RateLimit, Poll: time.Duration(c.Poll), OnError: c.OnError}
}

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	if strings.Contains(c.Profile, `"`) || strings.Contains(c.Profile, "://") {
		report("profile", "", "must be the path of a local file, not its content or a URL")
	}
	if c.Table != "" && !protocol.IsTableName(c.Table) {
		report("table", c.Table, "write share.schema.table, without the profile")
	}
	c.feed().Check(report)
}

// Reads implements sources.Config. Streams do not take rows from each other.
func (c *Config) Reads() (servers []string, group string, topics []string, pattern string) {
	return nil, "", nil, ""
}

// Ranges implements sources.Config.
func (c *Config) Ranges(context.Context) (map[sources.Partition]sources.Span, error) {
	return nil, errors.ErrUnsupported
}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	return sources.Description{Traits: traits, Position: sources.PositionInRaw, Passive: true}
}

// Unshard implements sources.Sharded.
func (c *Config) Unshard() { c.Shards = 1 }

// Unordered implements sources.Sharded.
func (c *Config) Unordered() bool { return c.Shards > 1 }

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	return tablefeed.New(newTable(c), traits, c.feed(), deps), nil
}

// Probe implements sources.Config. It checks the schema, and reads a byte of one file.
func (c *Config) Probe(ctx context.Context) error {
	t := newTable(c)
	defer t.Close()
	latest, err := t.client.Metadata(ctx)
	if err == nil {
		err = t.checkSchema(latest.Metadata, latest.Version)
	}
	if err == nil {
		_, err = t.jump(latest.Metadata.ID, latest.Version, "") // fails if from_version is too high
	}
	if err != nil {
		return err
	}
	var first protocol.File
	enough := errors.New("found a file")
	if _, err = t.client.List(ctx, protocol.Query{}, func(f protocol.File) error { first = f; return enough }); err == enough {
		_, err = t.client.Download(ctx, first.URL, first.Size, 0, 1)
	}
	return err
}
