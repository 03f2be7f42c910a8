package starter

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/table/topicname"
)

func TestAPrefixSelectsPresentAndFutureTablesOnly(t *testing.T) {
	for _, c := range []struct{ prefix, tables, empty, unwanted, selected, leftOut string }{
		{"db.", "db.shop.orders", "db.signal", "db.history", "db.shop.new db.crm.new", "db db.transaction db2.shop.orders __debezium-heartbeat.db"},
		{"db", "db.shop.orders", "", "db db-signal", "db.shop.new", "db.transaction"},
		{"db.shop.", "db.shop.orders", "", "", "db.shop.new", "db.shops.orders db.crm.orders"},
		{"db.", "db.orders", "", "db.transaction", "db.new db.transactions db.trans", "db"},
		{"db.", "db.shop.orders", "db.signal", "db.shop.log db.shop.log-2", "db.shop.lo db.shop.logs db.shop.log-3", "db.transaction"},
	} {
		p := topicPrefix{text: c.prefix, tables: strings.Fields(c.tables)}
		p.selectTopics(strings.Fields(c.empty), strings.Fields(c.unwanted))
		matches := regexp.MustCompile(p.regex).MatchString
		for _, topic := range strings.Fields(c.tables + " " + c.selected) {
			if !matches(topic) {
				t.Errorf("%s does not match %s", p.regex, topic)
			}
		}
		for _, topic := range strings.Fields(c.empty + " " + c.unwanted + " " + c.leftOut) {
			if matches(topic) {
				t.Errorf("%s matches %s", p.regex, topic)
			}
		}
	}
}

func FuzzAnyButMatchesAllOtherNames(f *testing.F) {
	f.Add("log", "log-2", "log.")
	f.Add("a-", "a.", "a_")
	f.Add("", "ab", "a")
	f.Fuzz(func(t *testing.T, a, b, name string) {
		if all := a + b + name; !topicStart.MatchString(all) || len(all) > 249 {
			return
		}
		regex := regexp.MustCompile("^" + anyBut([]string{a, b}))
		if regex.MatchString(a) || regex.MatchString(b) || regex.MatchString(name) == (name == a || name == b) {
			t.Errorf("%s is wrong for %q, %q or %q", regex, a, b, name)
		}
	})
}

func TestEachTopicOfAPrefixGetsItsOwnTable(t *testing.T) {
	d, err := newDraft(options("kafka://localhost/db.*", "postgres://localhost/replica"))
	if err != nil {
		t.Fatal(err)
	}
	d.key, d.unwrap = jsonObject, debezium
	d.prefix.tables = []string{"db.shop.orders", "db.a_b.c", "db.a.b_c", "db.shop." + strings.Repeat("x", 64)}
	d.prefix.keyless = []string{"db.shop." + strings.Repeat("y", 52)}
	d.nameTopicTables()
	if _, err := d.load(); err != nil {
		t.Fatalf("%v\n%s", err, d.render())
	}
	var rules topicname.Rules
	for _, r := range d.prefix.renames {
		rules = append(rules, topicname.Rule{Match: r.match, Replace: r.replace})
	}
	names := []string{rules.Apply(d.prefix.keyless[0]) + changesSuffix}
	for _, topic := range d.prefix.tables {
		names = append(names, rules.Apply(topic))
	}
	for i, name := range names {
		if len(name) > maxTableName || slices.Index(names, name) != i || strings.Contains(name, ".") {
			t.Errorf("the name %s is too long, is used twice or has a dot: %v", name, names)
		}
	}
	if names[1] != "shop_orders" {
		t.Errorf("db.shop.orders becomes %s", names[1])
	}
}
