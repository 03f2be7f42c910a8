package cli

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/pipeline/dedup"
)

func TestValidateWarnsIfDedupHasNothingToCompare(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, file := l.csvStream("id,city\nNA,Rome\nNA,Rome\n")
	l.edited(file, "key: id}}", "key: id, sample_types: true}}\n    decode: {value: {columns: {id: bigint}}}\n    dedup: {mode: measure, on: key}")
	validate := []string{"validate", "--connect", "-c", file}
	l.wants(exit.Done, []string{"in a sample of 2 records", "the key is missing or null"}, validate...)
	l.edited(file, "on: key", "on: fields, fields: [City]")
	l.wants(exit.Done, []string{"in a sample of 2 records", "check the names in dedup.fields"}, validate...)
	l.edited(file, "[City]", "[city]")
	if out := l.wants(exit.Done, nil, validate...); strings.Contains(out, "in a sample") || strings.Contains(out, "be sampled") {
		t.Errorf("a correct field has a warning:\n%s", out)
	}
}

func TestValidateWithConnectRefusesAPathThatCannotExist(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	file := l.config("a", "", "")
	l.edited(file, "    raw:", "    decode: {value: {format: json, unwrap: debezium}}\n    dedup: {mode: measure, on: fields, fields: [id]}\n    raw:")
	l.wants(exit.Failed, []string{"use after.id"}, "validate", "--connect", "-c", file)
}

func TestSummaryOfALoadCountsDuplicates(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, file := l.csvStream("id\n1\n1\n")
	l.edited(file, "key: id}}", "key: id}}\n    dedup: {mode: measure}")
	p := decode[[]pipeline.LoadProgress](l, exit.Done, "run", "--once", "-c", file)[0]
	if p.Dedup == nil || *p.Dedup != (dedup.Summary{Unchecked: 2}) { // there is no cluster
		t.Errorf("got %+v", p.Dedup)
	}
	l.wants(exit.Done, []string{"2 offsets not checked for duplicates", "2 offsets in [0, 2) passed deduplication unchecked"}, "audit", "-c", file)
	missing := map[string]int64{dedup.MissingField: 5}
	for want, summary := range map[string]*dedup.Summary{
		"duplicates: 3 found, 2 dropped; 7 records checked, 1 not checked, 5 without content;warning: 1 record passed unchecked": dedup.Summarize(7, 3, 2, map[string]int64{"timeout": 1}, missing),
		"5 without content;warning: dedup found nothing to compare":                                                              dedup.Summarize(0, 0, 0, nil, missing),
	} {
		got := strings.Join(loadDetails(pipeline.LoadProgress{Dedup: summary}), ";") + ";"
		if !strings.Contains(got, want) || strings.Contains(got, "nothing to compare") != (summary.Checked == 0) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
