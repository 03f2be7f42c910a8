// Package postgres reads PostgreSQL tables by logical replication: their changes, and beside those a copy of
// their rows. Each table is one log of package driver, and all logs share one session (session.go).
//
// The slot's confirmed position never passes the mark (mark.go), and the mark never passes what raw has. A
// session therefore starts at the mark, and skips what each table's cursor covers.
package postgres

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// Config is the section source.postgres of a stream's configuration. Package config explains the tags.
type Config struct {
	driver.Defaults

	DSN             string          `yaml:"dsn" reach:"none" required:"set the database connection string" secret:"true" pattern:"^(postgres|postgresql)://|=" form:"postgres://user:password@host:5432/database or host=… dbname=…" example:"${PG_DSN:-postgres://localhost:5432/postgres}" doc:"Connection string, as a URL or key=value pairs. It may list several hosts, of which the primary is used."`
	PasswordFile    string          `yaml:"password_file" reach:"none" pernode:"true" default:"" example:"#/run/secrets/token" doc:"File with the password or token, which is read for each new connection. It replaces a password in dsn or the environment."`
	Slot            string          `yaml:"slot" reach:"none" origin:"true" required:"name the stream's own replication slot" pattern:"^[a-z0-9_]{1,63}$" form:"up to 63 of a-z, 0-9 and _" example:"twgd_shop" doc:"Replication slot, which is created at the first start. The server retains WAL for it until it is dropped."`
	Publication     string          `yaml:"publication" reach:"source_tables" required:"name the publication" pattern:"^[^\\x00]{1,63}$" form:"a name of up to 63 characters" example:"twgd_shop" doc:"Publication. With tables, it is created or extended as needed. Without, it must exist, and all its tables are read."`
	Tables          []string        `yaml:"tables" reach:"source_tables" pattern:"^[^\\x00]+\\.[^\\x00]+$" form:"schema.table, without quotes" example:"[public.orders]" doc:"Tables to read. Each is a topic of its name. A pattern with *, such as public.*, also matches tables that are created later."`
	Copy            bool            `yaml:"copy" reach:"new_records" default:"true" doc:"Copy the rows that exist at the stream's first start. Tables that are added later are always copied."`
	CopyMode        string          `yaml:"copy_mode" reach:"new_records" default:"truncate" enum:"truncate|replace" example:"replace" doc:"How a repeated copy removes the old rows. With truncate, it starts with a truncate event. With replace, replicas keep their rows, and lose those that the copy lacks at its end."`
	CopyConnections int             `yaml:"copy_connections" reach:"none" default:"2" min:"1" max:"16" doc:"Connections that read ranges of the tables during copies."`
	Recopy          bool            `yaml:"recopy" reach:"new_records" default:"true" doc:"Copy a table again after a statement that changes its rows without logging them, such as adding a column with a default or dropping a partition. Otherwise the audit is incomplete until you run twgd source copy."`
	Migrations      string          `yaml:"migrations" reach:"new_records" default:"copy" enum:"copy|follow" doc:"follow: replicas drop the columns that the source drops, and get renamed columns and constant defaults without a copy, so a history or a topic gets no events for them. copy: replicas keep dropped columns, and the other two cause a copy."`
	Numeric         string          `yaml:"numeric" reach:"source_tables" default:"text" pattern:"^(text|decimal\\(38,([12]?[0-9]|3[0-8])\\))$" form:"text, or decimal(38,S) with a scale S of up to 38" example:"#decimal(38,9)" doc:"Type of numeric columns without a precision or with over 38 digits, except in keys. A value is never rounded: if the decimal cannot hold it, lakes have it in _extra."`
	TextColumns     []string        `yaml:"text_columns" reach:"source_tables" pattern:"^.+\\..+\\..+$" form:"schema.table.column, without quotes" example:"#[public.orders.valid_until]" doc:"Columns to read as text, so that lakes have values such as infinity, NaN in a decimal or multidimensional arrays in the column instead of _extra. A key column with such values needs it."`
	Discover        config.Duration `yaml:"discover" reach:"none" default:"30s" min:"100ms" max:"1h" doc:"How often to look for new and altered tables and for requests of twgd source copy, and to measure the retained WAL."`

	ExcludeTables  []string `yaml:"exclude_tables" reach:"source_tables" pattern:"^.+\\..+$" form:"schema.table, without quotes" example:"#[public.tmp_*]" doc:"Tables to leave out, as names or patterns."`
	ExcludeColumns []string `yaml:"exclude_columns" reach:"source_tables" pattern:"^.+\\..+\\..+$" form:"schema.table.column, without quotes" example:"#[public.orders.card_number]" doc:"Columns that reach neither raw nor a sink, as names or patterns. A table is stopped while it lacks a column that is named exactly, and if an excluded column is renamed so that no entry matches it."`
	IncludeColumns []string `yaml:"include_columns" reach:"source_tables" pattern:"^.+\\..+\\..+$" form:"schema.table.column, without quotes" example:"#[public.orders.id, public.orders.total]" doc:"The only columns to read from the tables that these names or patterns cover, so that a new column stays out of raw until you list it. The list of a table must include its key. Other tables are read whole."`
	KeepExpired    []string `yaml:"keep_expired" reach:"new_records" pattern:"^.+\\..+$" form:"schema.table, without quotes" example:"#[public.orders]" doc:"Partitioned tables, as names or patterns, whose replicas keep the rows of a partition that is dropped, detached or truncated. Any other table is then copied again, which removes those rows."`
	Deletes        string   `yaml:"deletes" reach:"new_rows" default:"apply" enum:"apply|mark" example:"#mark" doc:"With mark, every table gets the column __deleted, and a delete becomes an update that sets it. Replicas then keep the row until its table is truncated."`
}

// errBadDSN replaces the driver's error, which quotes the DSN.
var errBadDSN = errors.New("not a valid connection string")

// Check implements sources.Config.
func (c *Config) Check(report sources.Report) {
	if _, err := pgconn.ParseConfig(c.DSN); c.DSN != "" && err != nil {
		report("dsn", "", errBadDSN.Error())
	}
	for i, name := range c.Tables {
		if slices.Contains(c.Tables[:i], name) {
			report("tables["+strconv.Itoa(i)+"]", name, "the table is listed twice")
		} else if matchesAny(c.ExcludeTables, name) {
			report("tables["+strconv.Itoa(i)+"]", name, "exclude_tables leaves it out")
		}
	}
	for i, name := range c.ExcludeColumns {
		if !isPattern(name) && !c.selectsTableOf(name) {
			report("exclude_columns["+strconv.Itoa(i)+"]", name, "must name a column of one of the tables")
		}
	}
	for i, name := range c.IncludeColumns {
		table, _ := splitColumn(name)
		if !isPattern(table) && !c.selectsTableOf(name) {
			report("include_columns["+strconv.Itoa(i)+"]", name, "must name a column of one of the tables")
		}
	}
	for i, name := range c.KeepExpired {
		if !isPattern(name) && !c.selects(name) {
			report("keep_expired["+strconv.Itoa(i)+"]", name, "must name one of the tables")
		}
	}
	for i, name := range c.TextColumns {
		if !c.selectsTableOf(name) {
			report("text_columns["+strconv.Itoa(i)+"]", name, "must name a column of one of the tables")
		}
	}
}

// Reads implements sources.Config. A slot has one reader, whatever its tables are.
func (c *Config) Reads() (servers []string, group string, topics []string, pattern string) {
	if parsed, err := pgconn.ParseConfig(c.DSN); err == nil {
		servers = append(servers, fmt.Sprint(parsed.Host, ":", parsed.Port))
		for _, f := range parsed.Fallbacks {
			servers = append(servers, fmt.Sprint(f.Host, ":", f.Port))
		}
	}
	return servers, c.Slot, nil, "."
}

var traits = sources.Traits{Kind: "postgres", Replayable: true}

// Describe implements sources.Described.
func (c *Config) Describe() sources.Description {
	return sources.Description{Traits: traits, Position: sources.PositionInRaw, Changes: true}
}

// Parts implements sources.PartLister.
func (c *Config) Parts() sources.Parts {
	return sources.PartTimestamp | sources.PartKey | sources.PartTombstone
}

// New implements sources.Config.
func (c *Config) New(deps sources.Deps) (sources.Source, error) {
	o, err := newOrigin(c, deps)
	if err != nil {
		return nil, err
	}
	// The mark identifies the database, so that a request for a new copy can move the stream to another one.
	return driver.New(o, driver.Options{Traits: traits, ID: "default", Leased: true, Together: true, Discover: time.Duration(c.Discover)}, deps), nil
}
