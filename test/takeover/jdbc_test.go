//go:build e2e

package takeover

import (
	"encoding/json"
	"fmt"
	"maps"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// jdbcCase is a configuration of Debezium's JDBC sink. Its topic is "<name of the case>.dbo.Orders".
type jdbcCase struct {
	settings string
	topicHalves
	remedy string // SQL that the manual prescribes before a takeover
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
	unwrap = `
		transforms=unwrap
		transforms.unwrap.type=io.debezium.transforms.ExtractNewRecordState
		`
)

var jdbcCases = map[string]jdbcCase{
	"defaults":  {settings: upserts, topicHalves: orderChanges},
	"deletes":   {settings: upsertsAndDeletes + lastNamePart, topicHalves: orderChanges},
	"truncates": {settings: upsertsAndDeletes + "truncate.enabled=true\ncollection.name.format=Copy_${topic}", topicHalves: orderChanges},
	"quoted":    {settings: upsertsAndDeletes + lastNamePart + "quote.identifiers=true", topicHalves: orderChanges},
	"flattened": {settings: upsertsAndDeletes + unwrap + "transforms.unwrap.delete.tombstone.handling.mode=tombstone", topicHalves: orderChanges},
	"excluded":  {settings: upsertsAndDeletes + "field.exclude.list=qty", topicHalves: orderChanges},
	"valuekey":  {settings: upserts + "primary.key.mode=record_value\nprimary.key.fields=id\ndelete.enabled=false", topicHalves: orderChanges},
	"inserts": {settings: "schema.evolution=basic\ndelete.enabled=false\n" + lastNamePart, topicHalves: orderChanges,
		remedy: `ALTER TABLE orders ADD _twg_record_id uuid UNIQUE, ADD __kafka_topic text, ADD __kafka_partition integer,
			ADD __kafka_offset bigint, ADD __kafka_tombstone boolean, ADD _extra jsonb`},
	"times":     {settings: upsertsAndDeletes, topicHalves: sameValues(debeziumTimes, recentTimes, earlyTimes)},
	"finetimes": {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(debeziumTimes, fineTimes)},
	"connecttimes": {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(connectTimes, someConnectTimes),
		remedy: "ALTER TABLE orders ALTER at_ms TYPE timestamptz USING at_ms AT TIME ZONE 'UTC'"},
	"types":        {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(otherTypes, otherValues)},
	"newtimes":     {settings: upsertsAndDeletes + lastNamePart, topicHalves: newFields(debeziumTimes, recentTimes)},
	"newtypes":     {settings: upsertsAndDeletes + lastNamePart, topicHalves: newFields(otherTypes, otherValues)},
	"fielddefault": {settings: upsertsAndDeletes + lastNamePart, topicHalves: sameValues(orders.with(optional("state", text+`,"default":"new"`)), `"state":"paid"`)},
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
			if c.remedy != "" {
				harness.Exec(t, continuedDSN, c.remedy)
			}
			replaced.takeOver()
			compare(t, readPostgres(t, continuedDSN), readPostgres(t, aloneDSN), jdbcDifferences[name])
		})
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
