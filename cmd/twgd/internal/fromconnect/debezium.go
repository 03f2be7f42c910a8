package fromconnect

import (
	"cmp"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

var (
	postgresSourceClass = regexp.MustCompile(`^(io\.debezium\.connector\.postgresql\.)?Postgres(Connector)?$`)
	hostAndPort         = regexp.MustCompile(`^([\w.-]+|\[[0-9a-fA-F:]+\]):\d+$`)

	// unneededBySource matches the settings for Kafka, and for the way in which Debezium works.
	unneededBySource = regexp.MustCompile(`^(topic\.(prefix|creation\..*)|database\.(server\.(name|id)|history.*|tcpKeepAlive)|schema\.history\..*|` +
		`(value|header)\.converter.*|(consumer|producer)\.override\..*|heartbeat\..*|tombstones\.on\.delete|poll\.interval\.ms|max\.(batch|queue)\.size.*|` +
		`slot\.(max\.retries|retry\.delay\.ms|failover)|status\.update\.interval\.ms|snapshot\.(fetch\.size|delay\.ms|lock.*)|incremental\.snapshot\..*|` +
		`message\.prefix\..*|include\.(schema\.changes|unknown\.datatypes)|(schema|field)\.name\.adjustment\.mode|publish\.via\.partition\.root)$`)
)

// sourceDifferences explains the common settings that have no equivalent.
var sourceDifferences = map[string]string{
	"decimal.handling.mode":           "a numeric with a precision is a decimal",
	"time.precision.mode":             "times keep their types, with microseconds",
	"message.key.columns":             "the key is the table's replica identity; a replica can have key and key_from: value",
	"signal.data.collection":          "`twgd source copy` replaces an incremental snapshot",
	"replica.identity.autoset.values": "twgd never alters a table; set the replica identity of new tables yourself",
}

func isPostgresSource(p properties) bool {
	return postgresSourceClass.MatchString(p["connector.class"].value)
}

// convertPostgresSource converts Debezium's connector for PostgreSQL to a stream without sinks.
func (c *connector) convertPostgresSource() {
	c.kind = postgresSource
	c.screenSettings()
	source := &tree{}
	c.stream.set("name", c.name)
	c.stream.set("source.postgres", source)
	c.stream.set("raw.to", cmp.Or(c.options.Raw, localRaw))
	source.set("dsn", c.sourceDSN())
	c.convertSlot(source)
	tables := c.convertTableLists(source)
	c.convertColumnLists(source, tables)
	source.set("migrations", "follow")
	source.set("copy_mode", "replace")
	c.convertSourceTransforms(source)
	for _, skipped := range c.list("skipped.operations") {
		if skipped != "t" && skipped != "none" {
			c.fail("skipped.operations", "twgd reads all operations of the publication; leave these out of its option publish, and remove the setting")
		}
	}
	if !slices.Contains(c.list("skipped.operations"), "none") { // by default, the connector skips truncates
		c.note(Unsupported, "skipped.operations", "replicas apply truncates, which the connector skips; to skip them, leave truncate out of the publication's option publish")
	}
	c.note(Action, "connector.class", "add sinks: the stream only fills raw, and does not write Debezium's topics")
	for _, key := range slices.Sorted(maps.Keys(c.settings)) {
		if text := sourceDifferences[key]; text != "" {
			c.note(Unsupported, key, text)
		} else if unneededBySource.MatchString(key) {
			c.note(Unneeded, key, "")
		}
	}
	c.noteUnused()
}

func (c *connector) sourceDSN() string {
	const host, port, database, user, password, tls = "database.hostname", "database.port", "database.dbname", "database.user", "database.password", "database.sslmode"
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey"} {
		if c.has("database." + name) {
			c.note(Action, "database."+name, "add "+name+" to the DSN, as a PEM file")
		}
	}
	if keys := []string{host, port, database, user, tls}; slices.ContainsFunc(keys, func(key string) bool { return strings.Contains(c.settings[key].value, "${") }) {
		for _, key := range append(keys, password) {
			c.used[key] = true
		}
		return c.variable(host, "dsn", "postgres://user:password@host:5432/database, with the connector's sslmode", "postgres://localhost/db")
	}
	dsn := url.URL{Scheme: "postgres", Host: net.JoinHostPort(strings.Trim(c.get(host), "[]"), cmp.Or(c.get(port), "5432")), Path: "/" + c.get(database)}
	if !hostAndPort.MatchString(dsn.Host) {
		c.fail(host, "expected one host name or address, and a number in "+port)
	}
	if !c.has(database) || strings.ContainsAny(dsn.Path, "?=") {
		c.fail(database, "expected the name of the database")
	}
	if c.has(user) {
		dsn.User = url.User(c.get(user))
	}
	if c.has(tls) {
		dsn.RawQuery = "sslmode=" + c.choice(tls, "prefer", "disable", "allow", "require", "verify-ca", "verify-full")
	}
	if c.has(password) {
		c.note(Action, password, "put the password into the environment variable PGPASSWORD, or into ~/.pgpass")
	}
	return dsn.String()
}

// convertSlot continues the connector's slot if its plugin allows that.
func (c *connector) convertSlot(source *tree) {
	slot := cmp.Or(c.plain("slot.name", "slot"), "debezium")
	if strings.EqualFold(c.get("plugin.name"), "pgoutput") {
		c.note(Action, "slot.name", "stop the connector, whose slot twgd continues; to run both, choose another slot")
	} else {
		slot = "twgd_" + slot
		c.note(Action, "plugin.name", "only a slot of pgoutput can be continued, so twgd creates another; start twgd before you stop the connector, and then drop the connector's slot")
	}
	if c.flag("slot.drop.on.stop") {
		c.note(Action, "slot.drop.on.stop", "the connector drops its slot when it stops; choose another slot, and start twgd first")
	}
	source.set("slot", slot)
	source.set("publication", cmp.Or(c.plain("publication.name", "publication"), "dbz_publication"))
	switch strings.ToLower(c.get("snapshot.mode")) {
	case "", "initial", "exported":
	case "never", "no_data":
		source.set("copy", false)
	default:
		c.note(Unsupported, "snapshot.mode", "twgd copies the tables at its first start and on `twgd source copy`, and always reads their changes")
	}
}

// convertSourceTransforms refuses a transform that may change values or drop records, which raw would then have.
func (c *connector) convertSourceTransforms(source *tree) {
	for _, alias := range c.list("transforms") {
		t := step{connector: c, alias: alias, prefix: "transforms." + alias + "."}
		switch key := t.prefix + "type"; c.class(key) {
		case "ExtractNewRecordState", "UnwrapFromEnvelope":
			c.note(Unneeded, key, "typed sinks get the row's columns")
			mode := c.first(t.prefix+"delete.tombstone.handling.mode", t.prefix+"delete.handling.mode")
			if deletes := strings.ToLower(c.get(mode)); strings.HasPrefix(deletes, "rewrite") {
				source.set("deletes", "mark")
			} else if deletes == "drop" {
				c.note(Action, mode, "give replicas deletes: ignore, if they must keep deleted rows")
			}
		case "RegexRouter", "ByLogicalTableRouter":
			c.note(Unsupported, key, "topics are named schema.table; give a sink rename_topic")
		case "OpenLineage":
			c.note(Unsupported, key, "")
		default:
			t.refuse("raw gets each change as it is; remove it from transforms, and use exclude_columns or a derived table")
		}
	}
}
