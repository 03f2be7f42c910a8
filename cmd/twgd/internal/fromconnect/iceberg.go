package fromconnect

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"
)

const catalog, cdcField = "iceberg.catalog.", "iceberg.tables.cdc-field"

// icebergTables converts the choice of the tables. If there is only one for all records, its options are the sink's.
func (c *connector) icebergTables(iceberg *tree) []route {
	tables, dynamic := c.list("iceberg.tables"), c.flag("iceberg.tables.dynamic-enabled")
	switch {
	case !dynamic && len(tables) == 1 && !c.has(routeField):
		iceberg.set("table", literal(tables[0]))
		return []route{{table: tables[0], options: iceberg}}
	case !dynamic && len(tables) > 0:
		c.routes = c.fixedRoutes(tables)
		return c.routes
	case dynamic && c.chain.cdcTarget != "" && c.get(routeField) == "_cdc.target":
		n := c.fromSource(routeField, cmp.Or(c.get(c.chain.cdcTarget), "{db}.{table}"), "{db}", "{table}")
		if c.setTable(iceberg, routeField, n); len(c.topics) == 0 && !strings.Contains(n.name, ".") {
			c.fail(routeField, "with topics.regex, cdc.target.pattern must begin with a fixed namespace")
		}
	default:
		c.fail("iceberg.tables", `twgd does not take a table's name from a field; list the tables, each with a route-regex, `+
			`or name one table and change it to "namespace.{topic}" afterwards for a table per topic`)
	}
	return []route{{options: iceberg}}
}

const autoCreate, evolveSchema = "iceberg.tables.auto-create-enabled", "iceberg.tables.evolve-schema-enabled"

// keepsColumns reports whether the connector leaves the columns to the user, and its records have no schema.
func (c *connector) keepsColumns() bool {
	return !c.flag(autoCreate) && !c.flag(evolveSchema) && c.class("value.converter") == "JsonConverter" && c.choice("value.converter.schemas.enable", "true", "false") == "false"
}

func (c *connector) upserts() bool {
	return c.flag("iceberg.tables.upsert-mode-enabled") || c.has(cdcField)
}

// setting returns the name of a table's own setting if it has one, and otherwise that of the default.
func (c *connector) setting(r route, name string) string {
	return c.first("iceberg.table."+r.table+"."+name, "iceberg.tables.default-"+name)
}

func convertIceberg(c *connector) string {
	iceberg := c.sinkOptions
	c.sink.set("iceberg", iceberg)
	c.convertCatalog(iceberg)
	routes := c.icebergTables(iceberg)
	for _, r := range routes {
		if terms := c.partitioning(c.setting(r, "partition-by")); len(terms) > 0 {
			r.options.set("partition_by", terms)
		}
	}
	c.note(Action, "iceberg.tables", "twgd adds metadata columns to the table; `twgd validate --connect` checks an existing one")
	creates, evolves := c.flag(autoCreate), c.flag(evolveSchema)
	iceberg.set("create", creates || evolves || c.keepsColumns())
	switch {
	case c.keepsColumns(): // the sink then adds only its own columns
		c.stream.set("decode.value.others", "extra")
		c.note(Action, "iceberg.tables", "fields without a column are stored in the column _extra; create the table first, or twgd creates one without columns for fields")
	case creates != evolves:
		c.note(Unsupported, c.first(evolveSchema, autoCreate), "create: true both creates the table and adds columns")
	}
	upserts, lacksColumns := c.upserts(), slices.ContainsFunc(routes, func(r route) bool { return !c.has(c.setting(r, "id-columns")) })
	byRecordKey := lacksColumns || c.marksDeletes() && slices.ContainsFunc(routes, func(r route) bool { return !c.chain.passesOn(c.list(c.setting(r, "id-columns"))) })
	if c.typed && (c.chain.unwrapped && c.has("key.converter") || upserts && byRecordKey) { // a delete takes its key columns from it
		if key := c.decoding("key"); key != nil {
			c.stream.set("decode.key", key)
		}
	}
	iceberg.set("roll.age", "5m") // the connector's default
	c.setMillis(iceberg, "roll.age", "iceberg.control.commit.interval-ms", time.Second, 24*time.Hour)
	for i := 0; upserts && i < len(routes); i++ {
		c.convertUpserts(routes[i].options, c.setting(routes[i], "id-columns"), byRecordKey)
	}
	if c.marksDeletes() {
		c.filterDeletes(byRecordKey)
	}
	c.noteAWSKeys(catalog+"s3.access-key-id", catalog+"s3.secret-access-key")
	return "table"
}

// marksDeletes reports whether a field of the rows says that they are deleted, instead of a change event.
func (c *connector) marksDeletes() bool {
	return c.has(cdcField) && (c.chain.cdcTarget == "" || c.get(cdcField) != "_cdc.op")
}

// filterDeletes converts such a field to a filter, which removes the record's row. The connector deletes if the
// field starts with a D. byRecordKey means that the id columns are unknown, or that a transform computes them.
func (c *connector) filterDeletes(byRecordKey bool) {
	if c.chain.cdcTarget != "" {
		c.fail(cdcField, "with DebeziumTransform it must be _cdc.op")
	}
	if byRecordKey && c.chain.key.replaced() {
		c.fail(cdcField, "a field can delete rows only by id-columns that no transform changes, or by the record's own key; set id-columns, or remove the transform")
	}
	step{connector: c, alias: "deletes"}.add(query{columns: "*", where: "coalesce(" + c.fieldText(cdcField) + `, '') !~* '^\s*d'`, removesRows: true})
	if byRecordKey {
		c.note(Action, cdcField, "rows are identified by the record's key, because the value needs id-columns that no transform changes; "+
			"check that every record has a key with the id columns")
		c.note(Unsupported, cdcField, "a tombstone also deletes its row")
	}
}

// convertUpserts converts the modes in which the connector replaces rows. It takes the key from the value, and
// ignores tombstones, so only cdc-field deletes.
func (c *connector) convertUpserts(iceberg *tree, idColumns string, byRecordKey bool) {
	if !c.typed {
		c.fail("value.converter", "upserts need a converter that yields fields")
	}
	c.chain.keepsLatest = true
	iceberg.set("keep", "latest")
	if c.has(idColumns) {
		iceberg.set("key", literals(c.list(idColumns)))
		if !c.marksDeletes() || !byRecordKey {
			iceberg.set("key_from", "value")
		}
		if c.marksDeletes() && !byRecordKey && c.keepsColumns() {
			c.declareAsText(c.list(idColumns))
		}
	} else if !c.marksDeletes() {
		c.note(Action, idColumns, "the table's identifier fields are filled from the record's key; if only the value has them, set key and key_from: value")
	}
	if !c.has(cdcField) {
		iceberg.set("deletes", "ignore")
	}
}

// declareAsText gives columns to fields that a query would otherwise leave in _extra. The sink converts them to the
// types of its table.
func (c *connector) declareAsText(fields []string) {
	c.stream.set("decode.value.columns", &tree{literals(fields), slices.Repeat([]any{"text"}, len(fields))})
}

var (
	partitionTerm = regexp.MustCompile(`[^,(\s][^,(]*(\([^)]*\))?`)
	widthLast     = regexp.MustCompile(`\(\s*([^,\s]+)\s*,\s*(\d+)\s*\)`)
)

// partitioning converts terms such as bucket(id, 16), whose arguments twgd takes in Spark's order.
func (c *connector) partitioning(key string) (terms []string) {
	for _, term := range partitionTerm.FindAllString(c.get(key), -1) {
		terms = append(terms, literal(widthLast.ReplaceAllString(strings.TrimSpace(term), "($2, $1)")))
	}
	return terms
}

func (c *connector) convertCatalog(iceberg *tree) {
	t, kind := &tree{}, c.first(catalog+"catalog-impl", catalog+"type")
	iceberg.set("catalog", t)
	region := c.plain(catalog+"client.region", "us-east-1")
	switch strings.TrimSuffix(strings.ToLower(c.class(kind)), "catalog") {
	case "rest":
		t.set("uri", c.url(catalog+"uri"))
		t.setGiven("warehouse", c.plain(catalog+"warehouse", "warehouse"))
		c.catalogLogin(t)
	case "glue":
		if region == "" {
			region = c.variable(catalog+"client.region", "region", "the AWS region", "us-east-1")
		}
		t.set("uri", "https://glue."+region+".amazonaws.com/iceberg")
		t.setGiven("warehouse", c.plain(catalog+"glue.id", "123456789012"))
		t.set("sigv4.service", "glue")
		t.set("sigv4.region", region)
		iceberg.setGiven("location", c.plain(catalog+"warehouse", "s3://bucket/warehouse"))
		c.note(Action, kind, "twgd uses Glue's Iceberg REST endpoint; `twgd validate --connect` checks access to it")
	default:
		c.fail(kind, "twgd supports only REST catalogs and AWS Glue; use your catalog's REST endpoint with type rest")
	}
	t.setGiven("storage", c.storage(region, catalog+"s3.endpoint", c.flag(catalog+"s3.path-style-access")))
}

func (c *connector) catalogLogin(t *tree) {
	switch {
	case c.flag(catalog+"rest.sigv4-enabled") || c.settings[catalog+"rest.auth.type"].value == "sigv4":
		c.used[catalog+"rest.auth.type"] = true
		t.set("sigv4.service", cmp.Or(c.plain(catalog+"rest.signing-name", "glue"), "execute-api"))
		t.setGiven("sigv4.region", c.plain(catalog+"rest.signing-region", "us-east-1"))
	case c.has(catalog + "credential"):
		if c.has(catalog + "oauth2-server-uri") {
			t.set("oauth2.token_url", c.url(catalog+"oauth2-server-uri"))
		}
		t.set("oauth2.client_id", c.variable(catalog+"credential", "catalog_client_id", "the part before the colon", secretSample))
		t.set("oauth2.client_secret", c.variable(catalog+"credential", "catalog_client_secret", "the part after the colon", secretSample))
		t.set("oauth2.scope", cmp.Or(c.plain(catalog+"scope", "scope"), "catalog"))
	case c.has(catalog + "token"):
		t.set("token", c.secret(catalog+"token", "catalog_token"))
	}
}
