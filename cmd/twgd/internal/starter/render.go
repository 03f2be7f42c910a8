package starter

import (
	"fmt"
	"hash/crc32"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/text/termtext"
)

// document collects lines of YAML.
type document struct{ strings.Builder }

func (y *document) line(level int, format string, args ...any) {
	fmt.Fprintf(y, strings.Repeat("  ", level)+format+"\n", args...)
}

func (y *document) comment(level int, text string) { y.line(level, "# %s", termtext.Line(text)) }

var (
	plainScalar = regexp.MustCompile(`^[A-Za-z_/][A-Za-z0-9_./-]*(:[A-Za-z0-9_./-]+)?$`)
	yamlKeyword = regexp.MustCompile(`(?i)^(true|false|null|yes|no|on|off|y|n)$`)
)

// scalar returns YAML that the loader reads as exactly this text.
func scalar(text string) string {
	if plainScalar.MatchString(text) && !yamlKeyword.MatchString(text) {
		return text
	}
	return strconv.Quote(strings.ReplaceAll(text, "${", "$${"))
}

// pattern returns YAML for a regular expression over the names of topics, which have no quotes.
func pattern(regex string) string { return "'" + regex + "'" }

func list(texts ...string) string {
	items := make([]string, len(texts))
	for i, text := range texts {
		items[i] = scalar(text)
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (d *draft) render() string {
	var y document
	y.comment(0, d.summary())
	for _, step := range d.steps() {
		y.comment(0, step)
	}
	if d.problem != "" {
		y.comment(0, "Not ready: "+d.problem)
	}
	y.comment(0, fmt.Sprintf("Save this as twgd.yaml. Load what is there with `%s run --once`, or omit --once to keep loading.", d.Program))
	y.line(0, "version: 2")
	state, _ := url.Parse(string(d.state))
	y.line(0, "node: {data_dir: %s, http_hosts: [localhost]} # beside another node on this machine, add http: 127.0.0.1:7490", scalar(state.Path+"/node"))
	d.renderRegistry(&y)
	y.line(0, "streams:")
	d.renderStream(&y)
	if d.prefix != nil && len(d.prefix.keyless) > 0 {
		d.keylessStream().renderStream(&y)
	}
	return y.String()
}

func (d *draft) renderStream(y *document) {
	y.line(1, "- name: %s", scalar(d.Name))
	y.line(2, "source:")
	switch {
	case d.topic != nil:
		d.renderTopic(y)
	case d.database != nil:
		d.renderDatabase(y)
	default:
		y.line(3, "files:")
		y.settings(4, d.fileSettings())
	}
	y.line(2, "raw: {to: %s} # keeps every record, so that tables can be audited and rebuilt", scalar(string(d.raw)))
	y.line(2, "rollback: wait # an older copy of this file cannot undo an applied edit, such as a mask")
	y.line(2, "audit: {time_share: 0.8} # background audits may use 80%% of a core, if new records need that")
	d.renderDecode(y)
	y.line(2, "sinks:")
	d.renderSink(y)
}

func (d *draft) renderRegistry(y *document) {
	if !d.value.framed() {
		return
	}
	address := scalar(d.registry.url)
	if d.registry.url == "" {
		address = `"${` + RegistryVariable + `}"`
	}
	login := ""
	if d.registry.user != "" {
		login = fmt.Sprintf(`, user: %s, password: "${%s}"`, scalar(d.registry.user), registryPassword)
	}
	y.line(0, "registries:")
	switch {
	case d.value == glueFrame:
		y.line(1, `- {name: main, glue: {region: "${AWS_REGION}"}}`)
	case d.value == apicurioFrame && d.contentIDs:
		y.line(1, "- {name: main, apicurio: {url: %s%s, ids: content}}", address, login)
	case d.value == apicurioFrame:
		y.line(1, "- {name: main, apicurio: {url: %s%s}}", address, login)
	default:
		y.line(1, "- {name: main, confluent: {urls: [%s]%s}}", address, login)
	}
}

func (d *draft) renderTopic(y *document) {
	t := d.topic
	selection := setting{key: "topics", value: list(t.topics...)}
	if t.topics == nil {
		selection = setting{key: "topics_regex", value: pattern(d.prefix.regex)}
		y.comment(3, "topics_regex matches present and future topics that begin with "+d.prefix.text+", except those that are named above.")
	}
	all := settings{{key: "brokers", value: list(t.brokers...)}, selection, {"group", "twgd-" + d.Name + "-" + d.storeID(), "each raw store needs its own"}}
	if t.tls {
		all = append(all, setting{key: "tls.enabled", value: "true"})
	}
	if t.mechanism != "" {
		all = append(all, setting{key: "sasl.mechanism", value: scalar(t.mechanism)})
	}
	if t.user != "" {
		all = append(all, setting{key: "sasl.username", value: scalar(t.user)}, setting{key: "sasl.password", value: `"${` + kafkaPassword + `}"`})
	}
	y.line(3, "kafka:")
	y.settings(4, all.with(d.overrides...))
}

// storeID ends the name of a consumer group or a slot, so that a pipeline with another raw store does not share it.
func (d *draft) storeID() string {
	store := d.raw.Place()
	if d.raw.Scheme() == "file" {
		store = d.Host + " " + store
	}
	return fmt.Sprintf("%08x", crc32.ChecksumIEEE([]byte(store)))
}

func (d *draft) fileSettings() settings {
	all := settings{{key: "from", value: scalar(string(d.files.from))}}
	if d.files.from.Scheme() == "file" {
		all = append(all, setting{key: "links", value: "inside"})
	}
	if len(d.files.include) > 0 {
		all = append(all, setting{key: "include", value: list(d.files.include...)})
	}
	if !d.withoutCSV {
		all = append(all, setting{key: "csv.ignore_case", value: "true"})
	}
	all = all.with(d.guesses...).with(d.overrides...)
	if len(d.files.exclude) > 0 { // the destination stays excluded
		exclude := list(d.files.exclude...)
		if given := all.value("exclude"); given != "" {
			exclude = strings.TrimSuffix(exclude, "]") + ", " + strings.Trim(given, "[]") + "]"
		}
		all = all.with(setting{key: "exclude", value: exclude})
	}
	return all
}

// spareColumns is the default of decode.max_columns, which counts nested columns.
const spareColumns = 500

func (d *draft) renderDecode(y *document) {
	if d.value == absent || d.value == opaque || d.files != nil && d.unwrap == "" && len(d.columns) == 0 {
		return
	}
	y.line(2, "decode:")
	if d.width > spareColumns/2 {
		y.line(3, "max_columns: %d", d.width+spareColumns)
	}
	if d.decodesKey() {
		y.line(3, "key: {%s}", decoding(d.key))
	}
	y.line(3, "value:")
	y.line(4, "%s", decoding(d.value))
	if d.unwrap != "" {
		y.line(4, "unwrap: %s", d.unwrap)
	}
	if !d.value.framed() {
		y.line(4, "others: infer # new top-level fields become columns")
	}
	if len(d.columns) > 0 {
		y.line(4, "lenient: true # a value that does not fit goes to _extra; with false, its record is rejected and stays in raw")
		y.line(4, "infer_numbers: always_double # a new field takes fractions, even if its first number is whole; ids stay exact")
	}
	d.renderColumns(y)
}

func decoding(e encoding) string {
	if e.framed() {
		return "registry: main"
	}
	return "format: " + map[encoding]string{jsonObject: "json", xmlDocument: "xml", plainText: "text"}[e]
}

func (d *draft) renderColumns(y *document) {
	if len(d.inferred) > 0 {
		y.comment(4, "Left to inference: "+strings.Join(d.inferred, ", "))
	}
	if len(d.columns) == 0 {
		return
	}
	y.line(4, "columns:")
	for _, c := range d.columns {
		y.line(5, "%s: %s%s", scalar(c.name), scalar(c.typ), remarkOf(c.remark))
	}
	if len(d.options) > 0 {
		y.line(4, "column_options:")
	}
	for _, o := range d.options {
		y.line(5, "%s: {%s}", scalar(o.path), strings.Join(o.settings, ", "))
	}
}

// below returns the location of a table in a lake. Unlike config.Location.Below, it keeps the braces of a placeholder.
func below(lake, table string) string {
	folder, query, _ := strings.Cut(lake, "?")
	return strings.TrimSuffix(strings.TrimSuffix(folder, "/")+"/"+table+"?"+query, "?")
}

func (d *draft) renderSink(y *document) {
	table, lake, options, remark := d.Name, string(d.lake), ", rows: typed", ""
	switch key := d.overrides.value("key"); {
	case d.value == opaque:
		options = ""
	case d.database != nil && d.replicates():
		table, lake = "{topic}", below(lake, "{topic}")
		options, remark = renameOption(d.database.renames)+options+", keep: latest", "a replica of each table"
		if d.dsn != "" {
			options += ", columns: source"
		}
		if d.database.mirrored {
			table = "{schema}.{table}"
		}
	case d.prefix != nil && d.replicates():
		table, options, remark = "{topic}"+changesSuffix, renameOption(d.prefix.renames)+options, "the changes of each table"
		if d.decodesKey() {
			table, options, remark = "{topic}", options+", keep: latest", "a replica of each table"
		}
		lake = below(lake, table)
	case d.decodesKey() && d.replicates():
		options, remark = options+", keep: latest", "a replica"
	case d.isSnapshot():
		options, remark = options+", keep: latest", "the rows of the latest file"
		if key != "" {
			options += ", key: [" + key + "], key_from: value"
		}
	}
	var sink string
	switch {
	case d.Iceberg:
		sink = fmt.Sprintf("lake, iceberg: {catalog: %s, table: %s", d.catalog.options.sections().value("catalog"), scalar(d.catalog.namespace+"."+table))
	case d.Delta:
		sink = "lake, delta: {to: " + scalar(lake)
	case d.dsn == "":
		sink = "lake, parquet: {to: " + scalar(lake)
		if d.topic != nil {
			y.line(3, "# Each active partition makes a file a minute. With roll: {age: 1h} it makes 24 a day, and rows appear up to an hour later.")
		}
	default:
		sink = fmt.Sprintf("db, postgres: {dsn: %s, table: %s", scalar(d.dsn), scalar(table))
	}
	heartbeat := ""
	if d.topic != nil || d.database != nil { // other sources cannot tell through what time a table is complete
		heartbeat = ", heartbeat: 1h"
	}
	y.line(3, "- {name: %s%s}%s}%s", sink, options, heartbeat, remarkOf(remark))
}
