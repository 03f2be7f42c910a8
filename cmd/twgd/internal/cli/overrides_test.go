package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

var partitionColumns = regexp.MustCompile(`"partitionColumns":\[(.*?)\]`)

// partitionedBy checks the partition columns in the latest metadata of a table.
func (m *manyTables) partitionedBy(table, want string) {
	m.Helper()
	got := "no metadata"
	for _, key := range slices.Sorted(slices.Values(m.lake.Keys())) {
		if !strings.HasPrefix(key, table+"/_delta_log/0") || !strings.HasSuffix(key, ".json") {
			continue
		}
		if found := partitionColumns.FindSubmatch(m.lake.Get(key)); found != nil {
			got = strings.ReplaceAll(string(found[1]), `"`, "")
		}
	}
	if got != want {
		m.Errorf("table %s is partitioned by %q, want %q", table, got, want)
	}
}

func TestEditOfOverridesRewritesOnlyTheTablesWhoseOptionsChange_Slow(t *testing.T) {
	const others = `{match: '^items$', partition_by: []}, {match: s, partition_by: [month]}`
	m := newManyTablesWith(t, `, partition_by: [day], overrides: [{match: '^sales$', partition_by: [id]}, `+others+`]`, "sales_eu", "sales_us", "users", "items", "log")
	m.partitionedBy("sales", "id")
	m.partitionedBy("items", "")
	m.partitionedBy("users", "_twg_month")
	m.partitionedBy("log", "_twg_day")
	m.complete()

	untouched := m.untouched("users", "items", "log")
	m.options = `, partition_by: [day], overrides: [{match: '^sales$', partition_by: [year]}, ` + others + `]`
	m.run(exit.Audit, "plan --check", "overrides has changed", "partition_by: [id] -> [year]", "affects 1 of 4 tables: s3://lake/sales\n")
	m.run(exit.Done, "apply --yes", "2 rows rewritten")
	m.partitionedBy("sales", "_twg_year")
	untouched()
	m.complete()

	// The sink's own option concerns only the tables that inherit it.
	untouched = m.untouched("sales", "users", "items")
	m.options = strings.Replace(m.options, "[day]", "[hour]", 1)
	m.run(exit.Done, "apply --yes", "affects 1 of 4 tables: s3://lake/log\n", "1 row rewritten")
	m.partitionedBy("log", "_twg_hour")
	untouched()

	// Without any override, the table that has inherited stays as it is.
	untouched = m.untouched("log")
	m.options = `, partition_by: [hour]`
	m.run(exit.Done, "apply --yes", "affects 3 of 4 tables")
	m.partitionedBy("items", "_twg_hour")
	untouched()
	m.complete()
}

func TestOverrideForAnotherTopicLeavesTheOnlyTableAlone_Slow(t *testing.T) {
	m := newManyTables(t, "users_eu", "users_us")
	untouched := m.untouched("users")
	m.options = `, overrides: [{match: '_eu$', partition_by: [day]}]`
	m.run(exit.Done, "apply --yes", "overrides[0] applies to no topic in raw", "affects 0 of 1 tables")
	untouched()
	m.complete()
	m.run(exit.Done, "validate --connect", `overrides[0] applies to no topic`, `such as "users"`)
}

func TestValidateWarnsOfAPartitionColumnThatANewTableWouldLack_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b")
	m.options = `, overrides: [{match: a, partition_by: [idd]}, {match: b, partition_by: [id, day]}]`
	m.renames = `{match: "$", replace: _new}`
	m.run(exit.Done, "validate --connect", "partition_by names the column idd, which the sampled records of some topics lack")
}

func TestEditOfOverridesBesideAQueryRewritesOneTable_Slow(t *testing.T) {
	m := newManyTables(t, "a", "b")
	m.query = "select id + 1 as next from s"
	m.run(exit.Done, "apply --yes")
	untouched := m.untouched("b")
	m.options = `, overrides: [{match: a, partition_by: [next]}]`
	m.run(exit.Done, "apply --yes", "affects 1 of 2 tables: s3://lake/a\n")
	m.partitionedBy("a", "next")
	untouched()
	m.complete()
}

func TestInterruptedEditOfOverridesCanBeTakenBack_Slow(t *testing.T) {
	const replica = `, keep: latest, key: [id], key_from: value, deletes: ignore`
	m := newManyTablesWith(t, replica, "a", "b")
	m.load(`,"code":7`, "a", "a")
	untouched := m.untouched("b")
	m.options = replica + `, overrides: [{match: a, key: [code]}]`
	for writes := int64(1); !slices.ContainsFunc(m.raw.Keys(), func(key string) bool { return strings.Contains(key, "/_rebuild/staged/") }); writes++ {
		if !m.killApply(writes, "--allow-loss") {
			t.Fatal("the apply has ended without a replacement")
		}
	}
	m.options = replica
	m.run(exit.Done, "apply --yes", "affects 1 of 2 tables: s3://lake/a\n", "3 rows rewritten")
	untouched()
	m.run(exit.Done, "plan --check", "Nothing to do")
	m.run(exit.Done, "audit --values", " 4 rows compared with raw, 0 differences")
}

func TestInterruptedApplyCallsNoRowRewrittenBeforeItsTableIsReplaced_Slow(t *testing.T) {
	const replica = `, keep: latest, key: [id], key_from: value, deletes: ignore`
	m := newManyTablesWith(t, replica, "a")
	m.load(`,"code":7`, "a", "a")
	m.options = replica + `, overrides: [{match: a, key: [code]}]`
	for writes := int64(1); !strings.Contains(m.killedOutput.text.String(), "2 rows prepared"); writes++ {
		if !m.killApply(writes, "--allow-loss") || strings.Contains(m.killedOutput.text.String(), "2 rows rewritten") {
			t.Fatalf("after %d writes, the apply says:\n%s", writes, &m.killedOutput.text)
		}
	}
	m.run(exit.Done, "apply --yes --allow-loss", "rewritten")
}

func TestTopicsThatShareAFolderCannotHaveDifferentOverrides_Slow(t *testing.T) {
	m := newManyTables(t, "a", "a-b")
	m.options = `, overrides: [{match: '[+]', partition_by: [day]}]`
	m.renames = `{match: "^a$", replace: "x+y"}, {match: "^a-b$", replace: "x_y"}`
	m.run(exit.Failed, "validate --connect", "shares it with a topic for which overrides has other options")
}
