package coverage

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/record"
)

const stored = `{"version":1,"topics":[{"cluster":"c","topic":"orders","topic_id":"01000000000000000000000000000000","partitions":{"0":"0-5,7-9","1":"3-4"}},` +
	`{"cluster":"c","topic":"orders","topic_id":"01000000000000000000000000000000","generation":1,"partitions":{"1":"0-9"}}],` +
	`"witnesses":[{"topic":"orders","partition":0,"offset":8}]}`

func TestFormat(t *testing.T) {
	p := record.Partition{Cluster: "c", Topic: "orders", TopicID: [16]byte{1}}
	c, err := Parse(stored)
	if err != nil || c.Spans[p].Len() != 7 || c.String() != stored {
		t.Fatalf("parsed %v, %v", c, err)
	}
	gap := map[record.Partition]record.SpanSet{p: record.NewSpanSet(record.Span{From: 4, To: 8})}
	if got := c.Missing(gap)[p].String(); got != "[5, 7)" {
		t.Errorf("%s is missing", got)
	}
	if got := c.With(gap, nil).String(); got != strings.Replace(stored, "0-5,7-9", "0-9", 1) || c.String() != stored {
		t.Errorf("adding a span gave %s and left %s", got, c)
	}
	if _, err := Parse(`{"version":2,"topics":7}`); err == nil || !strings.Contains(err.Error(), "version 2") {
		t.Errorf("a newer version gave %v", err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(stored)
	f.Fuzz(func(t *testing.T, text string) {
		if c, err := Parse(text); err == nil {
			if again, err := Parse(c.String()); err != nil || again.String() != c.String() {
				t.Errorf("%s became %s, %v", c, again, err)
			}
		}
	})
}

const storedCommit = `{"version":1,"table_uuid":"t","coverage_hash":"ab","snapshot_id":9007199254740993,"first_sequence_number":7}`

func TestCommitFormat(t *testing.T) {
	if c := ParseCommit(storedCommit, "t"); c.Snapshot != 9007199254740993 || c.First != 7 || c.String() != storedCommit {
		t.Errorf("parsed %v", c)
	}
	for _, text := range []string{"", strings.Replace(storedCommit, `"t"`, `"other"`, 1), strings.Replace(storedCommit, `"version":1`, `"version":2`, 1)} {
		if c := ParseCommit(text, "t"); c.Hash != "" || c.First != 1 {
			t.Errorf("%s gave %v", text, c)
		}
	}
}

func FuzzParseCommit(f *testing.F) {
	f.Add(storedCommit)
	f.Fuzz(func(t *testing.T, text string) {
		if c := ParseCommit(text, "t"); ParseCommit(c.String(), "t") != c {
			t.Errorf("%v does not survive storing", c)
		}
	})
}
