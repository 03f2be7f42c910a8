// Package glue describes folders of Parquet files as tables of the AWS Glue Data Catalog. Nodes only add
// and widen, so any number of them may work on one table. An apply also changes types.
package glue

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"regexp"
	"strings"

	"github.com/stream-arrow/twgd/internal/client/awsapi"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/sinks"
)

// Config is the section glue of a Parquet sink. Package config explains the tags.
type Config struct {
	Database    string           `yaml:"database" default:"" pattern:"^[a-z0-9_-]{0,255}$" form:"lower-case letters, digits, _ and -" example:"#sales" doc:"Existing database for the tables. If empty, no catalog is used."`
	Table       string           `yaml:"table" default:"{topic}" pattern:"^([a-z0-9_]|\\{(topic|topic_id|stream)\\})+$" form:"lower-case letters, digits, _, {topic}, {topic_id} and {stream}" doc:"Name of each topic's table."`
	RenameTopic *topicname.Rules `yaml:"rename_topic" example:"#" doc:"Rules that change what {topic} stands for, applied in order."`
	Manage      bool             `yaml:"manage" default:"true" doc:"Create tables, and add and widen their columns. If false, a table must exist, and only its partitions are changed."`
	UseTypes    bool             `yaml:"use_types" since:"0.6.0" default:"false" doc:"Give an inferred column the type that it already has in the table. Needs decode.value.infer_from_tables, the default in version 2."`
	CatalogID   string           `yaml:"catalog_id" default:"" doc:"ID of the AWS account that owns the catalog. If empty, the caller's account is used."`
	AWS         awsapi.Config    `yaml:"aws" doc:"Region and credentials. A region in the sink's location is the default."`
}

var notInName = regexp.MustCompile(`[^a-z0-9_]`)

// TableName returns the name of a topic's table. Athena accepts only lower-case letters, digits and underscores.
func (c *Config) TableName(stream, topic, topicID string) string {
	name := strings.NewReplacer("{stream}", stream, topicname.Placeholder, c.RenameTopic.Apply(topic), "{topic_id}", topicID).Replace(c.Table)
	return notInName.ReplaceAllString(strings.ToLower(name), "_")
}

// Catalog is one database. It is safe for concurrent use. Its errors are of type *sinks.Error.
type Catalog struct {
	Config
	client *awsapi.Client
	log    *slog.Logger
}

// New returns a catalog. It does no I/O.
func New(c Config, log *slog.Logger) *Catalog {
	return &Catalog{Config: c, client: awsapi.New(c.AWS, awsapi.Glue), log: log}
}

// request has the parameters of all operations in use.
type request struct {
	CatalogID          string   `json:"CatalogId,omitempty"`
	DatabaseName       string   `json:",omitempty"`
	Name               string   `json:",omitempty"`
	TableName          string   `json:",omitempty"`
	VersionID          string   `json:"VersionId,omitempty"`
	TableInput         object   `json:",omitempty"`
	PartitionInputList []object `json:",omitempty"`
	Entries            []object `json:",omitempty"`
	NextToken          string   `json:",omitempty"`
	MaxResults         int      `json:",omitempty"`
}

type response struct {
	Table      object
	Partitions []object
	NextToken  string
	Errors     []struct {
		PartitionValues []string
		ErrorDetail     struct{ ErrorCode, ErrorMessage string }
	}
}

func (c *Catalog) call(ctx context.Context, operation string, in request) (out response, err error) {
	if in.CatalogID = c.CatalogID; operation != "GetDatabase" {
		in.DatabaseName = c.Database
	}
	err = c.client.Call(ctx, operation, in, &out)
	return out, err
}

// Error codes of the service.
const (
	notFound      = "EntityNotFoundException"
	alreadyExists = "AlreadyExistsException"
	concurrent    = "ConcurrentModificationException"
)

// classify blocks the sink unless a retry may succeed.
func classify(ctx context.Context, subject string, err error) error {
	kind := sinks.Blocked
	if ctx.Err() != nil || awsapi.Temporary(err) || awsapi.Code(err) == concurrent {
		kind = sinks.Retry
	}
	err = fmt.Errorf("%s: %w", subject, err)
	return &sinks.Error{Kind: kind, Reason: err.Error(), Err: err}
}

func (c *Catalog) subject(table string) string { return "Glue table " + c.Database + "." + table }

// Check verifies that the database exists and can be read.
func (c *Catalog) Check(ctx context.Context) error {
	_, err := c.call(ctx, "GetDatabase", request{Name: c.Database})
	if awsapi.Code(err) == notFound {
		err = errors.New("it does not exist; create it, or check glue.database and the region")
	}
	if err != nil {
		return classify(ctx, "Glue database "+c.Database, err)
	}
	return nil
}

// Stored is a table that exists in the catalog.
type Stored struct {
	name    string
	storage object
	created string // the time as Glue prints it
}

// Same reports whether both are the same table, so that it still has the partitions that were added.
func (s Stored) Same(other Stored) bool { return s.name == other.name && s.created == other.created }

// attempts limits how often Sync starts again because another client changed the table.
const attempts = 5

// Sync makes the table show all of t's columns. If the table is not managed, it only checks that the
// table's columns can read the files.
func (c *Catalog) Sync(ctx context.Context, t *Table) (stored Stored, err error) {
	for range attempts {
		var table object
		if table, err = c.sync(ctx, t); err == nil {
			return Stored{t.Name, get[object](table, "StorageDescriptor"), string(table["CreateTime"])}, nil
		}
		if code := awsapi.Code(err); code != concurrent && code != alreadyExists {
			break
		}
	}
	if awsapi.Code(err) == notFound {
		if err := c.Check(ctx); err != nil {
			return stored, err
		}
	}
	return stored, classify(ctx, c.subject(t.Name), err)
}

// sync returns the table as it is afterwards.
func (c *Catalog) sync(ctx context.Context, t *Table) (object, error) {
	got, err := c.call(ctx, "GetTable", request{Name: t.Name})
	if awsapi.Code(err) == notFound && !c.Manage {
		return nil, fmt.Errorf("create it with the location %s, or set glue.manage: true: %w", t.Location, err)
	}
	if awsapi.Code(err) == notFound {
		input, _ := t.evolve(t.definition())
		if _, err = c.call(ctx, "CreateTable", request{TableInput: input}); err != nil {
			return nil, err
		}
		c.log.Info("Glue table created", "table", c.Database+"."+t.Name, "location", t.Location)
		got, err = c.call(ctx, "GetTable", request{Name: t.Name})
	}
	if err != nil {
		return nil, err
	}
	if why := t.foreign(got.Table); why != "" {
		return nil, foreignError(why)
	}
	return c.update(ctx, t, got.Table)
}

func foreignError(why string) error {
	return fmt.Errorf("%s; change or delete the table, or set another glue.table", why)
}

// refusal returns why a table that needs these changes cannot show the files, or nil.
func (c *Catalog) refusal(needs changes) error {
	advice := "if you have edited its type, run `twgd apply`; otherwise change the column, or delete the table so that twgd creates it again"
	if !c.Manage {
		needs.conflicts, advice = append(needs.conflicts, needs.widened...), "change the column"
	}
	if len(needs.conflicts) == 0 {
		return nil
	}
	return fmt.Errorf("column %s; %s", strings.Join(needs.conflicts, ", and "), advice)
}

func (c *Catalog) update(ctx context.Context, t *Table, existing object) (object, error) {
	input, needs := t.evolve(existing)
	if err := c.refusal(needs); err != nil {
		return nil, err
	}
	switch {
	case len(needs.added)+len(needs.widened) == 0:
		return existing, nil
	case !c.Manage:
		c.log.Warn("Glue table lacks columns that the files have", "table", c.Database+"."+t.Name, "columns", needs.added)
		return existing, nil
	}
	_, err := c.call(ctx, "UpdateTable", request{TableInput: input, VersionID: get[string](existing, "VersionId")})
	if err == nil {
		c.log.Info("Glue table updated", "table", c.Database+"."+t.Name, "added", needs.added, "widened", needs.widened)
	}
	existing["StorageDescriptor"] = input["StorageDescriptor"]
	return existing, err
}

// Partition is one folder of a table.
type Partition struct {
	Values   []string
	Location string
}

// MaxPartitions is how many partitions AddPartitions accepts at a time.
const MaxPartitions = 100

// AddPartitions registers partitions with the table's columns. Existing ones stay as they are.
func (c *Catalog) AddPartitions(ctx context.Context, t Stored, partitions []Partition) error {
	var inputs []object
	for _, p := range partitions {
		input, storage := object{}, maps.Clone(t.storage)
		set(storage, "Location", p.Location)
		set(input, "Values", p.Values)
		set(input, "StorageDescriptor", storage)
		inputs = append(inputs, input)
	}
	// The call succeeds even if partitions fail.
	got, err := c.call(ctx, "BatchCreatePartition", request{TableName: t.name, PartitionInputList: inputs})
	for _, e := range got.Errors {
		if d := e.ErrorDetail; err == nil && d.ErrorCode != alreadyExists {
			err = fmt.Errorf("add partition %v: %w", e.PartitionValues, &awsapi.Error{Status: http.StatusOK, Code: d.ErrorCode, Message: d.ErrorMessage})
		}
	}
	if awsapi.Code(err) == notFound { // the next Sync creates the table or reports it
		return &sinks.Error{Kind: sinks.Retry, Reason: c.subject(t.name) + " was deleted", Err: err}
	}
	if err != nil {
		return classify(ctx, c.subject(t.name), err)
	}
	return nil
}
