package nodeconfig

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change"
	"github.com/stream-arrow/twgd/internal/table/override"
)

// lakeSinks has the start of each sink with overrides. NAME stands for the name of its table.
var lakeSinks = []string{`iceberg: {catalog: {uri: "http://localhost:1"}, table: "lake.NAME"`, `delta: {to: "file:///lake/NAME"`}

func streamWith(sink string) string {
	return fmt.Sprintf(`version: 2
streams:
  - name: s
    source: {kafka: {brokers: ["localhost:1"], group: g, topics: [a]}}
    raw: {to: "file:///raw"}
    decode: {value: {format: json, unwrap: debezium}}
    tables: [{name: copy, sql: "select * from s"}]
    sinks: [{name: lake, %s}]
`, sink)
}

func perTopic(t *testing.T, sink, options string) *Config {
	t.Helper()
	c, err := parse(streamWith(strings.Replace(sink, "NAME", "{topic}", 1) + options + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOverridesWithoutEffectAreRefused(t *testing.T) {
	const byValue = `keep: latest, key: [id], key_from: value, `
	for _, c := range []struct{ table, from, options, path, cause string }{
		{"one", "", `overrides: [{match: a, partition_by: [x]}]`, "overrides", "needs a table per topic"},
		{"{topic}", "", `overrides: [{match: a, key: [id]}]`, "overrides[0].key", "needs keep: latest"},
		{"{topic}", "", `overrides: [{match: a, key: []}]`, "overrides[0].key", "needs keep: latest"},
		{"{topic}", "", `overrides: [{match: a}]`, "overrides[0]", "needs partition_by or key"},
		{"{topic}", "", `overrides: [{match: a, partition_by: }]`, "overrides[0].partition_by", "write [] for an empty list, or remove the key"},
		{"{topic}", "", `overrides: [{partition_by: [x]}]`, "overrides[0].match", "missing required key"},
		{"{topic}", "", `overrides: [{match: "(", partition_by: [x]}]`, "overrides[0].match", "missing closing )"},
		{"{topic}", "", `overrides: [{match: a, partition_by: [x]}, {match: a, partition_by: []}]`, "overrides[1].match", "same pattern"},
		{"{topic}", "", `overrides: [{match: a, compression: none, partition_by: []}]`, "overrides[0].compression", "unknown key"},
		{"{topic}", "", `overrides: [{match: a, partition_by: [x, __kafka_none]}]`, "overrides[0].partition_by[1]", "column"},
		{"{topic}", "", `keep: latest, overrides: [{match: a, key: [id, id]}]`, "overrides[0].key", "repeated"},
		{"{topic}", "", byValue + `overrides: [{match: a, key: []}]`, "overrides[0].key", "key_from: value needs"},
		{"{topic}", "from: copy, ", byValue + `overrides: [{match: a, key: [sku]}]`, "overrides[0].key", "a derived table finds the keys of deletes"},
		{"{topic}", "from: copy, ", `keep: latest, overrides: [{match: a, key: [id], key_from: value}]`, "overrides[0].key_from", "in the same part of their records"},
	} {
		for _, sink := range lakeSinks {
			_, err := parse(streamWith(c.from + strings.Replace(sink, "NAME", c.table, 1) + ", " + c.options + "}"))
			if text := fmt.Sprint(err); !strings.Contains(text, "."+c.path+":") || !strings.Contains(text, c.cause) {
				t.Errorf("%s with %s: got %v, want %q at %s", sink, c.options, err, c.cause, c.path)
			}
		}
	}
}

func TestPostgresRefusesTheOverridesThatItCannotFollow(t *testing.T) {
	const sink = `postgres: {dsn: "postgres://localhost:1/db", table: "{topic}", rows: typed, keep: latest, overrides: [{match: a, %s}]}`
	for _, c := range []struct{ from, options, want string }{
		{"", "partition_by: [day]", "overrides[0].partition_by: a Postgres sink does not partition"},
		{"from: copy, ", "key: [id], key_from: value", "overrides[0].key_from: a derived table finds the keys of all topics"},
	} {
		if _, err := parse(streamWith(c.from + fmt.Sprintf(sink, c.options))); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: got %v, want %q", c.options, err, c.want)
		}
	}
}

func TestFirstOverrideAppliesToTheRenamedTopicAndInheritsWhatItOmits(t *testing.T) {
	const options = `, keep: latest, key: [id], partition_by: [day_of], rename_topic: [{match: '^db\.'}], overrides: [
      {match: '^orders', partition_by: [region]}, {match: 'ers$', key: [email], partition_by: []}, {match: '^items', key: []}]`
	for _, sink := range lakeSinks {
		o := ability.OverridesOf(perTopic(t, sink, options).Streams[0].Sinks[0].Options)
		for topic, want := range map[string]override.Table{
			"db.orders": {PartitionBy: []string{"region"}, Key: []string{"id"}},
			"db.users":  {Key: []string{"email"}},
			"db.items":  {PartitionBy: []string{"day_of"}},
			"old.items": {PartitionBy: []string{"day_of"}, Key: []string{"id"}},
		} {
			if got := o.For(topic); !got.Equal(want) {
				t.Errorf("%s: topic %s has %+v, want %+v", sink, topic, got, want)
			}
		}
	}
}

func TestDigestsChangeOnlyWithTheMeaningOfOverrides(t *testing.T) {
	for _, sink := range lakeSinks {
		digests := func(options string) [2]string {
			c := perTopic(t, sink, ", keep: latest"+options)
			all, err := c.Digests()
			if err != nil {
				t.Fatal(err)
			}
			return [2]string{all["s"]["sinks[lake]"], change.SettingsOf(c.Streams[0].Sinks[0].Options, nil).Digest()}
		}
		if none, empty := digests(""), digests(", overrides: []"); none != empty || none[1] != (change.Settings{"keep": "latest", "rows": "typed"}).Digest() {
			t.Errorf("%s: the digests are %v without overrides, and %v with an empty list", sink, none, empty)
		}
		seen := map[string]string{}
		for _, rules := range []string{``, `{match: a, key: [id]}`, `{match: a, key: [id], partition_by: []}`, `{match: a, key: []}`, `{match: a, partition_by: []}`,
			`{match: a, key: [id]}, {match: b, key: []}`, `{match: b, key: []}, {match: a, key: [id]}`} {
			for _, digest := range digests(", overrides: [" + rules + "]") {
				if other, repeated := seen[digest]; repeated {
					t.Errorf("%s: [%s] and [%s] have the same digest", sink, rules, other)
				}
				seen[digest] = rules
			}
		}
	}
}

func TestShownOverridesKeepEmptyAndOmittedListsApart(t *testing.T) {
	for _, sink := range lakeSinks {
		c := perTopic(t, sink, `, keep: latest, overrides: [{match: a, key: []}, {match: b, partition_by: []}]`)
		again, err := parse(string(c.loaded.Show()))
		if err != nil {
			t.Fatal(err)
		}
		got := ability.OverridesOf(again.Streams[0].Sinks[0].Options).Rules
		var none []string
		if want := (override.Rules{{Match: "a", Key: &none}, {Match: "b", PartitionBy: &none}}); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", sink, got, want)
		}
	}
}
