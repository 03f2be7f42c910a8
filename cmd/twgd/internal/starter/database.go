package starter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/stream-arrow/twgd/internal/plural"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/postgres"
)

const (
	// sourcePassword is the variable for a password that differs from the destination's.
	sourcePassword = "SOURCE_PASSWORD"
	tableSample    = 100_000 // rows of each table
)

// database is a Postgres source.
type database struct {
	given  string // the URL with its password
	public string // without
	postgres.Suggestion
	renames []rename
}

func (d *draft) setSourceDatabase(from string) error {
	u, err := url.Parse(from)
	if err != nil {
		return errMalformedDSN
	}
	d.database = &database{}
	query := u.Query()
	for _, names := range query["tables"] {
		for name := range strings.SplitSeq(names, ",") {
			if !strings.Contains(name, ".") {
				name = "public." + name
			}
			d.database.Tables = append(d.database.Tables, name)
		}
	}
	query.Del("tables")
	u.RawQuery = encodeQuery(query)
	d.database.given = u.String()
	d.Records, d.Name = cmp.Or(d.Records, tableSample), cmp.Or(d.Name, streamName(u.Path))
	d.database.public, err = d.withoutPasswords(d.database.given)
	return err
}

func passwordOf(dsn string) string {
	u, err := url.Parse(dsn)
	if err != nil || !isPostgres(dsn) {
		return ""
	}
	password, _ := u.User.Password()
	return cmp.Or(u.Query().Get("password"), password)
}

// slot names the replication slot and the publication.
func (d *draft) slot() string {
	name, suffix := "twgd_"+d.Name, "_"+d.storeID()
	return name[:min(len(name), maxTableName-len(suffix))] + suffix
}

// surveyDatabase chooses the tables, and checks that the source could read them.
func (d *draft) surveyDatabase(ctx context.Context) (err error) {
	db := d.database
	if from, to := passwordOf(db.given), passwordOf(d.To); from != "" && to != "" && from != to {
		d.passwords[sourcePassword] = ""
	}
	source := postgres.Config{DSN: db.given, Slot: d.slot(), Publication: d.slot(), Tables: db.Tables}
	if db.Suggestion, err = source.Suggest(ctx, d.Records, d.replicates()); err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	if len(db.Tables) == 0 {
		return errors.New(strings.Join(append([]string{"--from: the database has no table that can be read."}, db.Notes...), " "))
	}
	d.records, d.warnings, source.Tables = db.Rows, db.Notes, db.Tables
	d.nameReplicas()
	if _, err := d.load(); err != nil {
		return ArgumentError{err}
	}
	err = probe(ctx, source.Probe)
	if setup, ok := errors.AsType[*sources.SetupError](err); ok {
		d.warnings, d.problem = append(d.warnings, setup.Steps...), "the database needs the changes that are listed above"
	} else if err != nil {
		return fmt.Errorf("--from: %w", err)
	}
	d.warnings = append(d.warnings, fmt.Sprintf("The first run creates the replication slot %s, for which the server retains WAL. "+
		"If you remove the stream, run SELECT pg_drop_replication_slot('%[1]s').", d.slot()))
	return nil
}

func (db *database) summary() string {
	return fmt.Sprintf("Chose %s, and checked the values of %s.", plural.Count(len(db.Tables), "table"), plural.Count(db.Rows, "row"))
}

func (d *draft) renderDatabase(y *document) {
	db := d.database
	dsn := scalar(db.public)
	if _, own := d.passwords[sourcePassword]; own {
		separator := "?"
		if strings.Contains(db.public, "?") {
			separator = "&"
		}
		dsn = strings.TrimSuffix(scalar(db.public+separator+"password="), `"`) + "${" + sourcePassword + `}" # percent-encoded`
	}
	y.line(3, "postgres:")
	y.line(4, "dsn: %s", dsn)
	y.line(4, "slot: %s", d.slot())
	y.line(4, "publication: %s", d.slot())
	y.line(4, "tables: %s", list(db.Tables...))
	if len(db.TextColumns) > 0 {
		y.line(4, "text_columns: %s # with values such as infinity, which typed columns cannot hold", list(db.TextColumns...))
	}
}
