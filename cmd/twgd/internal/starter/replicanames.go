package starter

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/table/topicname"
)

// maxTableName is PostgreSQL's limit, in bytes.
const maxTableName = 63

var tooLong = fmt.Sprintf("would have a name of more than %d bytes", maxTableName)

// rename is a rule of rename_topic.
type rename struct{ match, replace string }

// nameReplicas renames the replicas that cannot have the names of their tables: one that is too long for PostgreSQL, or
// one whose Delta folder another table would get too.
func (d *draft) nameReplicas() {
	db, folders := d.database, map[string]int{}
	for _, table := range db.Tables {
		folders[topicname.Folder(table)]++
	}
	for _, table := range db.Tables {
		var why string
		switch folder := topicname.Folder(table); {
		case d.Delta && folder != table && folders[folder] > 1:
			why = "would share a folder with another"
		case d.dsn != "" && !db.mirrored && len(table) > maxTableName:
			why = tooLong
		default:
			continue
		}
		db.renames = d.addRename(db.renames, topicname.MaxRules, table, withChecksum(topicname.Folder(table), table, maxTableName), why)
	}
}

// notInCatalog matches what Glue and S3 Tables replace in the name of a table.
var notInCatalog = regexp.MustCompile(`[^a-z0-9]`)

// nameTopicTables names each table after its topic, without the prefix and with underscores for dots. It renames those
// that would then have the same name as another, or one that is too long for PostgreSQL.
func (d *draft) nameTopicTables() {
	p := d.prefix
	server := p.text[:strings.LastIndexByte(p.text, '.')+1]
	general := []rename{{`\.`, "_"}}
	if server != "" {
		general = slices.Insert(general, 0, rename{"^" + regexp.QuoteMeta(server), ""})
	}
	nameOf := func(topic string) string { return strings.ReplaceAll(strings.TrimPrefix(topic, server), ".", "_") }
	foldedName := func(topic string) string { return notInCatalog.ReplaceAllString(strings.ToLower(nameOf(topic)), "_") }
	topics, uses := slices.Concat(p.tables, p.keyless), map[string]int{}
	for _, topic := range topics {
		uses[foldedName(topic)]++
	}
	for _, topic := range topics {
		why, limit := "", maxTableName
		if !d.decodesKey() || slices.Contains(p.keyless, topic) {
			limit -= len(changesSuffix)
		}
		switch {
		case uses[foldedName(topic)] > 1:
			why = "could get the name of another"
		case d.dsn != "" && len(nameOf(topic)) > limit:
			why = tooLong
		default:
			continue
		}
		p.renames = d.addRename(p.renames, topicname.MaxRules-len(general), topic, withChecksum(nameOf(topic), topic, limit), why)
	}
	p.renames = append(p.renames, general...)
}

// addRename appends a rule for one table, unless the rules have reached their limit, and tells the user why.
func (d *draft) addRename(rules []rename, limit int, table, replica, why string) []rename {
	text := fmt.Sprintf("The replica of table %s %s", table, why)
	if len(rules) == limit {
		d.warnings, d.problem = append(d.warnings, text+"."), "some replicas need other names; write general rules in rename_topic"
		return rules
	}
	d.warnings = append(d.warnings, text+", so rename_topic names it "+replica+".")
	return append(rules, rename{"^" + regexp.QuoteMeta(table) + "$", replica})
}

// withChecksum returns a name of at most limit bytes that ends with a checksum of the table's own.
func withChecksum(name, table string, limit int) string {
	suffix := fmt.Sprintf("_%08x", crc32.ChecksumIEEE([]byte(table)))
	return strings.ToValidUTF8(name[:min(len(name), limit-len(suffix))], "") + suffix
}

// renameOption returns the sink's option rename_topic after a comma, or nothing.
func renameOption(renames []rename) string {
	if len(renames) == 0 {
		return ""
	}
	var rules []string
	for _, r := range renames {
		rules = append(rules, fmt.Sprintf("{match: %s, replace: %s}", scalar(r.match), scalar(r.replace)))
	}
	return ", rename_topic: [" + strings.Join(rules, ", ") + "]"
}
