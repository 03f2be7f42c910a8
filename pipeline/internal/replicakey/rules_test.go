package replicakey

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/datum"
	"github.com/stream-arrow/twgd/sources"
)

// table has the primary key before "|", and other columns after it.
func table(definition string) sources.Table {
	key, others, _ := strings.Cut(definition, "|")
	t := sources.Table{Topic: definition}
	if key != "" {
		t.Unique = [][]string{strings.Fields(key)}
	}
	for i, name := range strings.Fields(key + " " + others) {
		c := sources.TableColumn{Name: name, Key: i < len(strings.Fields(key))}
		if name == "uuid" {
			c.Kind = datum.UUID
		}
		t.Columns = append(t.Columns, c)
	}
	return t
}

func TestOnlyNewMergesThatTheCatalogShowsAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		key, tables string // the last table is judged
		written     int    // of the first tables
		want        string
	}{
		"unrelated tables":          {"", "id|total,id|mail", 0, "different columns"},
		"unrelated table added":     {"", "id|total,id|mail", 1, "run `twgd apply`"},
		"already merged":            {"", "id|total,id|mail", 2, ""},
		"added to unrelated ones":   {"", "id|total,id|mail,id|text", 2, ""},
		"shard with a new column":   {"", "id|total,id|total tax", 0, ""},
		"shard beside a blocked":    {"", "id|total,id|mail,id|total tax", 1, ""},
		"random keys":               {"", "uuid|total,uuid|mail", 0, ""},
		"part of the key":           {"O", "o l|v", 0, "otherwise set key: [o, l]"},
		"part of the key with rows": {"o", "o l|v", 1, ""},
		"further shard of that":     {"o", "o l|v,o l|v w", 1, ""},
		"more than the key":         {"o l v", "o l|v", 0, ""},
		"column without an index":   {"v", "o l|v", 0, ""},
		"table without a key":       {"o", "|o v", 0, ""},
		"bytes of the key":          {"__kafka_key", "o l|v", 0, ""},
	} {
		r := replica{key: strings.Fields(c.key)}
		for definition := range strings.SplitSeq(c.tables, ",") {
			r.tables = append(r.tables, table(definition))
		}
		if got := r.refusal(r.tables[len(r.tables)-1], r.tables[:c.written]); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
