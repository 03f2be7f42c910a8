//go:build e2e

package takeover

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// jdbcCase is a configuration of Debezium's JDBC sink. Its topic is "<name of the case>.dbo.Orders".
type jdbcCase struct {
	settings string
	topicHalves
	remedies []func(twgd successor, dsn string) // what the user must do before the takeover
}

const (
	upserts = `
		insert.mode=upsert
		primary.key.mode=record_key
		schema.evolution=basic
		`
	upsertsAndDeletes = upserts + "delete.enabled=true\n"
	lastNamePart      = `
		transforms=route
		transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter
		transforms.route.regex=.*\.(\w+)
		transforms.route.replacement=$1
		`
	inserts = "schema.evolution=basic\ndelete.enabled=false\n" + lastNamePart
	unwrap  = `
		transforms=unwrap
		transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
		`
)

var jdbcCases = map[string]jdbcCase{
	"defaults":    {settings: upserts, topicHalves: orderChanges},
	"deletes":     {settings: upsertsAndDeletes + lastNamePart, topicHalves: orderChanges},
	"truncates":   {settings: upsertsAndDeletes + "truncate.enabled=true\ncollection.name.format=Copy_${topic}", topicHalves: orderChanges},
	"quoted":      {settings: upsertsAndDeletes + lastNamePart + "quote.identifiers=true", topicHalves: orderChanges},
	"flattened":   {settings: upsertsAndDeletes + unwrap + "transforms.unwrap.delete.tombstone.handling.mode=tombstone", topicHalves: orderChanges},
	"excluded":    {settings: upsertsAndDeletes + "field.exclude.list=qty", topicHalves: orderChanges},
	"valuekey":    {settings: upserts + "primary.key.mode=record_value\nprimary.key.fields=id\ndelete.enabled=false", topicHalves: orderChanges},
	"inserts":     {settings: inserts, topicHalves: orderChanges, remedies: []func(successor, string){addMetadataColumns}},
	"flatinserts": {settings: inserts, topicHalves: flatTimes, remedies: []func(successor, string){expectFlattenedEvents, addMetadataColumns}},
	"flatupserts": {settings: upsertsAndDeletes, topicHalves: flatOrders, remedies: []func(successor, string){expectFlattenedEvents}},
	"lostfields":  {settings: upsertsAndDeletes + lastNamePart, topicHalves: lostFields},
	"newdefaults": {settings: upsertsAndDeletes + lastNamePart, topicHalves: topicHalves{
		before: []harness.Record{orders.created(1, "")},
		after:  []harness.Record{orders.created(2, ""), withDefaults.created(3, `"state":"paid"`)}}},
	"times":           {settings: upsertsAndDeletes, topicHalves: sameValues(debeziumTimes, recentTimes, earlyTimes)},
	"finetimes":       {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(debeziumTimes, fineTimes)},
	"connecttimes":    {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(connectTimes, someConnectTimes)},
	"newconnecttimes": {settings: upsertsAndDeletes + lastNamePart, topicHalves: newFields(connectTimes, someConnectTimes)},
	"types":           {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(otherTypes, otherValues)},
	"newtimes":        {settings: upsertsAndDeletes + lastNamePart, topicHalves: newFields(debeziumTimes, recentTimes)},
	"newtypes":        {settings: upsertsAndDeletes + lastNamePart, topicHalves: newFields(otherTypes, otherValues)},
	"fielddefault":    {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(withDefaults, `"state":"paid"`)},
}

var flatTimes = topicHalves{before: []harness.Record{connectTimes.flat(1, someConnectTimes)}, after: []harness.Record{connectTimes.flat(2, someConnectTimes)}}

var printedStatement = regexp.MustCompile(`have the owner run: (ALTER TABLE .*;)`)

// addMetadataColumns runs the one statement that the validation prints for a table that twgd does not alter itself.
func addMetadataColumns(twgd successor, dsn string) {
	twgd.Helper()
	statement := printedStatement.FindStringSubmatch(twgd.refusal("have the owner run", "validate", "--connect"))
	if statement == nil {
		twgd.Fatal("the refusal has no statement")
	}
	harness.Exec(twgd.T, dsn, statement[1])
}

// expectFlattenedEvents follows the comment of the conversion for a topic that has no change events.
func expectFlattenedEvents(twgd successor, _ string) {
	twgd.Helper()
	const advice = "for flattened events, set decode.value.unwrap to connect, and remove truncates and the condition on _op if they are there"
	if !strings.Contains(twgd.config(), advice) {
		twgd.Fatal("the advice is not the one that this test follows")
	}
	twgd.edit("unwrap: debezium", "unwrap: connect")
	for _, text := range []string{"truncates: ignore", " and _op is distinct from 't'"} {
		if strings.Contains(twgd.config(), text) {
			twgd.edit(text, "")
		}
	}
}

func TestDebeziumJDBCSinkIsContinued(t *testing.T) {
	t.Parallel()
	needConnect(t)
	for name, c := range jdbcCases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			topic := name + ".dbo.Orders"
			producer := c.createTopic(t, topic)
			producer.Send(c.before...)
			aloneDSN, continuedDSN := suite.Database(t), suite.Database(t)
			alone := startConnector(t, "jdbc-"+name+"-alone", jdbcSettings(t, topic, aloneDSN, c.settings))
			replaced := startConnector(t, "jdbc-"+name, jdbcSettings(t, topic, continuedDSN, c.settings))
			replaced.awaitOffsets(producer.Count())
			replaced.stop()

			producer.Send(c.after...)
			alone.awaitOffsets(producer.Count())
			twgd := replaced.convert()
			for _, follow := range c.remedies {
				follow(twgd, continuedDSN)
			}
			twgd.takeOver()
			compare(t, readPostgres(t, continuedDSN), readPostgres(t, aloneDSN), nil)
		})
	}
}

// Without schema evolution, the connector fails on a field that has no column, so there is no table to compare with.
func TestJDBCTableWithoutEvolutionGetsNoNewField(t *testing.T) {
	t.Parallel()
	needConnect(t)
	dsn, producer := suite.Database(t), topicHalves{}.createTopic(t, "fixed")
	harness.Exec(t, dsn, "CREATE TABLE fixed (id integer PRIMARY KEY, customername text, qty integer)")
	producer.Send(orders.created(1, `"qty":1`))
	replaced := startConnector(t, "jdbc-fixed", jdbcSettings(t, "fixed", dsn, upsertsAndDeletes+"schema.evolution=none"))
	replaced.awaitOffsets(1)
	replaced.stop()

	const ssn = "078-05-1120"
	producer.Send(orders.with(optional("ssn", text)).created(2, `"qty":2,"ssn":"`+ssn+`"`))
	twgd := replaced.convert()
	addMetadataColumns(twgd, dsn)
	twgd.takeOver()
	got := readPostgres(t, dsn)["fixed"]
	if got.describe("qty") != "integer 1=1 2=2" || len(got.userTypes()) != 3 || strings.Contains(fmt.Sprint(got.Rows), ssn) {
		t.Errorf("the table is %v", got)
	}
}

func jdbcSettings(t *testing.T, topic, dsn, others string) map[string]string {
	db, err := pgx.ParseConfig(dsn)
	harness.Must(t, err)
	settings := map[string]string{
		"connector.class":          servers.DebeziumJDBCSinkClass,
		"topics":                   topic,
		"connection.url":           fmt.Sprintf("jdbc:postgresql://%s:%d/%s", db.Host, db.Port, db.Database),
		"connection.username":      db.User,
		"connection.password":      "unused", // the server trusts its clients, but the connector requires one
		"connection.pool.min_size": "1",
		"connection.pool.max_size": "2",
	}
	maps.Copy(settings, properties(others))
	return settings
}

// readPostgres returns the tables of a database, except twgd's own.
func readPostgres(t *testing.T, dsn string) map[string]table {
	tables := map[string]table{}
	for _, name := range harness.Query[string](t, dsn, `SELECT oid::regclass::text FROM pg_class
			WHERE relkind = 'r' AND relnamespace = 'public'::regnamespace AND relname !~ '^_twg_'`) {
		// An omitted precision of a time is 6.
		const types = `SELECT json_object_agg(attname, regexp_replace(format_type(atttypid, atttypmod), '^(time|timestamp)\(6\)', '\1'))
			FROM pg_attribute WHERE attrelid = $1::regclass AND attnum > 0 AND NOT attisdropped`
		rows := `SELECT coalesce(json_agg((SELECT json_object_agg(key, value::text) FROM json_each(to_json(r)))), '[]') FROM ` + name + ` r`
		var read table
		encoded := harness.Query[string](t, dsn, `SELECT json_build_object('Types', (`+types+`), 'Rows', (`+rows+`))::text`, name)
		harness.Must(t, json.Unmarshal([]byte(encoded[0]), &read))
		tables[name] = read
	}
	return tables
}
