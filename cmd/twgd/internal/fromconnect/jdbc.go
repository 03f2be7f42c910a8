package fromconnect

import (
	"cmp"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

func convertJDBC(c *connector) string {
	pg := c.sinkOptions
	c.sink.set("postgres", pg)
	pg.set("dsn", c.dsn())
	pg.set("table", "") // its name depends on the write mode
	c.convertEvolution(pg)
	if c.typed {
		pg.set("rows", "typed")
		pg.set("columns", "jdbc")
	}
	if c.typed && c.quotesNames() {
		pg.set("columns", "jdbc_quoted")
	}
	if n := c.bounded("batch.size", 1, 10_000_000); n > 0 {
		pg.set("batch.rows", n)
	}
	c.convertWriteMode(pg)
	c.jdbcTable(pg)
	return "db"
}

func (c *connector) convertEvolution(pg *tree) {
	if c.kind == debeziumJDBC {
		pg.set("create", c.choice("schema.evolution", "none", "basic") == "basic")
	} else {
		creates, evolves := c.flag("auto.create"), c.flag("auto.evolve")
		pg.set("create", evolves)
		if evolves && !creates {
			c.note(Unsupported, "auto.evolve", "create: true both creates tables and adds columns")
		}
		if creates && !evolves {
			c.note(Unsupported, "auto.create", "twgd creates no table, because create: true would also add a column for each new field; "+
				"create the tables of new topics yourself")
		}
	}
}

// quotesNames reports whether the connector quotes names. Otherwise PostgreSQL puts them in lower case.
func (c *connector) quotesNames() bool {
	switch {
	case c.kind == debeziumJDBC:
		return c.flag("quote.identifiers")
	case c.has("sql.quote.identifiers"): // Aiven's name
		return c.flag("sql.quote.identifiers")
	}
	return c.choice("quote.sql.identifiers", "always", "never") == "always"
}

func (c *connector) convertWriteMode(pg *tree) {
	modeKey, fieldsKey := "pk.mode", "pk.fields"
	if c.kind == debeziumJDBC {
		modeKey, fieldsKey = "primary.key.mode", "primary.key.fields"
	}
	mode := c.choice("insert.mode", "insert", "upsert", "update", "multi")
	from := c.choice(modeKey, "none", "kafka", "record_key", "record_value", "record_header")
	switch replaces := mode == "upsert" || c.flag("delete.enabled"); {
	case mode == "update":
		c.fail("insert.mode", "the connector skips a record whose key has no row, but twgd would insert it; if that is acceptable, set upsert")
	case from == "record_header":
		c.fail(modeKey, "twgd takes key columns only from a record's key or value")
	case replaces && (from == "record_key" || from == "record_value"):
		c.convertReplica(pg, fieldsKey, from == "record_value")
	default:
		c.convertAppending(modeKey, from, fieldsKey)
	}
}

func (c *connector) convertReplica(pg *tree, fieldsKey string, fromValue bool) {
	pg.set("keep", "latest")
	c.chain.keepsLatest = true
	c.note(Action, "insert.mode", "an existing table needs twgd's metadata columns; with create: true its owner adds them, and otherwise the status shows the ALTER TABLE")
	if class := c.class("value.converter"); class == "ProtobufConverter" || class == "JsonSchemaConverter" {
		c.note(Unsupported, "insert.mode", "a field that a record's schema lacks becomes null, where the connector keeps the earlier value")
	}
	fields := c.list(fieldsKey)
	if !fromValue {
		fields, fromValue = c.keyColumns(fieldsKey, fields)
	}
	if len(fields) > 0 {
		pg.set("key", literals(fields))
	}
	var valueKey []string
	switch {
	case !c.typed:
		c.fail("value.converter", "upserts need a converter that yields fields")
	case !fromValue:
		if key := c.decoding("key"); key != nil {
			c.stream.set("decode.key", key)
		} else {
			c.chain.keyedByBytes = len(fields) == 0
		}
	case len(fields) == 0:
		c.fail(fieldsKey, "list the fields that identify a row")
	default:
		pg.set("key_from", "value")
		valueKey = fields
	}
	c.convertFieldLists(valueKey)
	if c.flag("delete.enabled") && !fromValue && !c.chain.ignoresDeletes {
		c.chain.removesRows = c.chain.hasTombstones
		c.convertTruncates(c.appliesTruncates())
		return
	}
	pg.set("deletes", "ignore")
	c.refuseTruncates()
}

// appliesTruncates reports whether the connector empties its table on a truncate event. A transform that unwraps events drops those.
func (c *connector) appliesTruncates() bool {
	return c.kind == debeziumJDBC && c.flag("truncate.enabled") && !c.chain.dropsTruncates
}

func (c *connector) refuseTruncates() {
	if c.appliesTruncates() {
		c.fail("truncate.enabled", "twgd applies truncates only to a table with one row per key, and only together with deletes; set delete.enabled, or remove the setting")
	}
}

func (c *connector) convertAppending(modeKey, from, fieldsKey string) {
	c.refuseTruncates()
	if c.kind == debeziumJDBC || c.chain.unwrapped { // otherwise a tombstone would have stopped the connector
		c.skipTombstones("connector.class")
	}
	var valueKey []string
	switch from {
	case "record_value":
		valueKey = c.list(fieldsKey)
	case "record_key":
		valueKey = c.list(fieldsKey)
		c.note(Action, modeKey, "twgd fills the key columns from the value; if only the record's key has them, use keep: latest")
	}
	c.convertFieldLists(valueKey)
	if from == "kafka" {
		c.addCoordinates(fieldsKey)
	} else if from != "none" {
		c.note(Unsupported, modeKey, "each record becomes a row, identified by _twg_record_id; for one row per key, use keep: latest")
	}
	c.note(Action, "insert.mode", "twgd appends rows with metadata columns: `twgd validate --connect` prints the statement that adds them to the connector's table")
}

var (
	jdbcURL = regexp.MustCompile(`^jdbc:postgresql:(?://([\w.,:\[\]-]*)/?)?([^?;@/&=]*)(?:\?(.*))?$`)
	// jdbcParameters maps the driver's parameters that are not secret to libpq's.
	jdbcParameters = map[string]string{"user": "user", "sslmode": "sslmode",
		"currentSchema": "search_path", "ApplicationName": "application_name", "connectTimeout": "connect_timeout"}
	parameterName = regexp.MustCompile(`^[a-z]+([A-Z][a-z]+)*$`)
)

// dsn converts the connection settings. A password is left to PGPASSWORD, where it needs no escaping.
func (c *connector) dsn() string {
	const key = "connection.url"
	user := c.first("connection.username", "connection.user")
	if provided.MatchString(c.settings[key].value) {
		c.used[user], c.used["connection.password"] = true, true
		return c.variable(key, "dsn", "postgres://user:password@host:5432/database", "postgres://localhost/db")
	}
	m := jdbcURL.FindStringSubmatch(c.get(key))
	if m == nil {
		c.fail(key, "expected jdbc:postgresql://host:port/database; twgd writes to no other database")
		return ""
	}
	given, err := url.ParseQuery(m[3])
	if err != nil {
		c.fail(key, "the parameters are not URL-encoded")
	}
	for _, name := range []string{"ssl", "sslmode", "sslrootcert", "sslcert", "sslkey", "currentSchema"} { // Confluent's sink passes these to the driver
		if c.has("connection."+name) && !given.Has(name) {
			given.Set(name, c.get("connection."+name))
		}
	}
	query := c.dsnParameters(given)
	if c.has("connection.password") || given.Has("password") {
		c.note(Action, c.first("connection.password", key), "put the password into the environment variable PGPASSWORD, or into ~/.pgpass")
	}
	if provided.MatchString(c.settings[user].value) {
		c.note(Action, user, "put the user name into the environment variable PGUSER")
	} else if c.has(user) {
		query.Set("user", c.get(user))
	}
	dsn := "postgres://" + cmp.Or(m[1], "localhost") + "/" + literal(m[2])
	if len(query) > 0 {
		dsn += "?" + strings.NewReplacer("+", "%20", "%2F", "/").Replace(query.Encode())
	}
	return dsn
}

func (c *connector) dsnParameters(given url.Values) url.Values {
	query := url.Values{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		switch {
		case name == "sslrootcert" || name == "sslcert" || name == "sslkey": // a DSN is only valid where its files exist
			c.note(Action, "connection.url", "add "+name+" to the DSN, as a PEM file")
		case jdbcParameters[name] != "" && !strings.Contains(given.Get(name), "="): // a mistyped separator could hide a password in it
			query.Set(jdbcParameters[name], given.Get(name))
		case name == "ssl" && given.Get(name) != "false" && !given.Has("sslmode"):
			query.Set("sslmode", "verify-full")
		case name == "password" || name == "ssl":
		case name == "stringtype" || name == "reWriteBatchedInserts": // they concern only how the driver sends values
		case parameterName.MatchString(name) && given.Get(name) != "":
			c.note(Unsupported, "connection.url", "the parameter "+name)
		default:
			c.note(Unsupported, "connection.url", "a malformed parameter")
		}
	}
	return query
}
