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
	c.jdbcTable(pg)
	creates, evolves := c.flag("auto.create"), c.flag("auto.evolve")
	if c.choice("schema.evolution", "none", "basic") == "basic" {
		creates, evolves = true, true
	}
	pg.set("create", creates || evolves)
	if creates != evolves {
		c.note(Unsupported, c.first("auto.evolve", "auto.create"), "create: true both creates tables and adds columns")
	}
	if c.typed {
		pg.set("rows", "typed")
	}
	if n := c.bounded("batch.size", 1, 10_000_000); n > 0 {
		pg.set("batch.rows", n)
	}
	for _, key := range []string{"fields.whitelist", "field.include.list", "field.exclude.list"} {
		if c.has(key) {
			c.note(Unsupported, key, "every field is written, including those that this setting leaves out")
		}
	}
	c.convertWriteMode(pg)
	return "db"
}

func (c *connector) convertWriteMode(pg *tree) {
	modeKey, fieldsKey := c.first("primary.key.mode", "pk.mode"), c.first("primary.key.fields", "pk.fields")
	mode := c.choice("insert.mode", "insert", "upsert", "update", "multi")
	from := c.choice(modeKey, "none", "kafka", "record_key", "record_value", "record_header")
	deletes := c.flag("delete.enabled")
	if mode != "upsert" && mode != "update" && !deletes || from != "record_key" && from != "record_value" {
		c.noteAppending(modeKey, from)
		return
	}
	if mode == "update" {
		c.note(Unsupported, "insert.mode", "a key that has no row is inserted")
	}
	pg.set("keep", "latest")
	c.chain.keepsLatest = true
	c.note(Action, "insert.mode", "an existing table needs twgd's metadata columns; with create: true its owner adds them, and otherwise the status shows the ALTER TABLE")
	fields, fromValue := c.list(fieldsKey), from == "record_value"
	if !fromValue {
		fields, fromValue = c.keyColumns(fieldsKey, fields)
	}
	if len(fields) > 0 {
		pg.set("key", literals(fields))
	}
	switch {
	case !c.typed:
		c.fail("value.converter", "upserts need a converter that yields fields")
	case !fromValue:
		if key := c.decoding("key"); key != nil {
			c.stream.set("decode.key", key)
		}
	case len(fields) == 0:
		c.fail(fieldsKey, "list the fields that identify a row")
	default:
		pg.set("key_from", "value")
	}
	if !deletes || fromValue || c.chain.ignoresDeletes {
		pg.set("deletes", "ignore")
	}
}

func (c *connector) noteAppending(modeKey, from string) {
	if from != "none" && from != "kafka" {
		c.note(Unsupported, modeKey, "each record becomes a row, identified by _twg_record_id; for one row per key, use keep: latest")
	}
	c.note(Action, "insert.mode", "twgd appends rows with metadata columns: use a new table, or add these columns to the connector's")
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
		case parameterName.MatchString(name) && given.Get(name) != "":
			c.note(Unsupported, "connection.url", "the parameter "+name)
		default:
			c.note(Unsupported, "connection.url", "a malformed parameter")
		}
	}
	return query
}
