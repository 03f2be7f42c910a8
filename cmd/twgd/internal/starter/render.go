package starter

import (
	"fmt"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/termtext"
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
	y.comment(0, fmt.Sprintf("Load what is there with `%s run --once -c FILE`, or omit --once to keep loading.", d.Program))
	y.line(0, "version: 2")
	state, _ := url.Parse(string(d.state))
	y.line(0, "node: {data_dir: %s}", scalar(state.Path+"/node"))
	d.renderRegistry(&y)
	y.line(0, "streams:")
	y.line(1, "- name: %s", scalar(d.Name))
	y.line(2, "source:")
	switch {
	case d.topic != nil:
		d.renderTopic(&y)
	case d.database != nil:
		d.renderDatabase(&y)
	default:
		d.renderFiles(&y)
	}
	y.line(2, "raw: {to: %s} # keeps every record, so that tables can be audited and rebuilt", scalar(string(d.raw)))
	d.renderDecode(&y)
	y.line(2, "sinks:")
	d.renderSink(&y)
	return y.String()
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
	y.line(3, "kafka:")
	y.line(4, "brokers: %s", list(t.brokers...))
	y.line(4, "topics: %s", list(t.topic))
	y.line(4, "group: twgd-%s", d.Name)
	if t.tls {
		y.line(4, "tls: {enabled: true}")
	}
	if t.user != "" {
		y.line(4, `sasl: {mechanism: %s, username: %s, password: "${%s}"}`, scalar(t.mechanism), scalar(t.user), kafkaPassword)
	} else if t.mechanism != "" {
		y.line(4, "sasl: {mechanism: %s}", scalar(t.mechanism))
	}
}

func (d *draft) renderFiles(y *document) {
	y.line(3, "files:")
	y.line(4, "from: %s", scalar(string(d.files.from)))
	if d.files.xml {
		y.line(4, "format: xml")
	}
	if len(d.files.include) > 0 {
		y.line(4, "include: %s", list(d.files.include...))
	}
	if len(d.files.exclude) > 0 {
		y.line(4, "exclude: %s", list(d.files.exclude...))
	}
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
	y.line(4, "columns: # a record that does not fit is rejected, and stays in raw")
	for _, c := range d.columns {
		remark := ""
		if c.remark != "" {
			remark = " # " + c.remark
		}
		y.line(5, "%s: %s%s", scalar(c.name), scalar(c.typ), remark)
	}
	if len(d.options) > 0 {
		y.line(4, "column_options:")
	}
	for _, o := range d.options {
		y.line(5, "%s: {%s}", scalar(o.path), strings.Join(o.settings, ", "))
	}
}

func (d *draft) renderSink(y *document) {
	rows := ", rows: typed"
	if d.value == opaque {
		rows = ""
	}
	switch {
	case d.Delta && d.database != nil:
		folder, query, _ := strings.Cut(string(d.lake), "?")
		to := strings.TrimSuffix(strings.TrimSuffix(folder, "/")+"/{topic}?"+query, "?")
		y.line(3, "- {name: lake, delta: {to: %s%s%s, keep: latest}} # a replica of each table", scalar(to), d.database.renameOption(), rows)
	case d.Delta && d.decodesKey():
		y.line(3, "- {name: lake, delta: {to: %s%s, keep: latest}} # a replica", scalar(string(d.lake)), rows)
	case d.Delta:
		y.line(3, "- {name: lake, delta: {to: %s%s}}", scalar(string(d.lake)), rows)
	case d.dsn == "":
		y.line(3, "- {name: lake, parquet: {to: %s%s}}", scalar(string(d.lake)), rows)
	case d.database != nil:
		y.line(3, `- {name: db, postgres: {dsn: %s, table: "{topic}"%s%s, keep: latest}} # a replica of each table`, scalar(d.dsn), d.database.renameOption(), rows)
	case d.decodesKey():
		y.line(3, "- {name: db, postgres: {dsn: %s, table: %s%s, keep: latest}} # a replica", scalar(d.dsn), scalar(d.Name), rows)
	default:
		y.line(3, "- {name: db, postgres: {dsn: %s, table: %s%s}}", scalar(d.dsn), scalar(d.Name), rows)
	}
}
