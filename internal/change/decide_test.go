package change

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/change/period"
	"github.com/stream-arrow/twgd/internal/record"
)

var orders = record.Partition{Topic: "orders"}

type planInput struct {
	*Facts
	*Options
	db *Sink
}

func (in planInput) set(path, value string) { in.db.Settings[path] = value }

func (in planInput) retype() {
	in.set("decode.value.columns.qty", "double")
	in.Columns = []Column{{Topic: "orders", Name: "qty", From: "bigint", To: "double"}}
}

// dbOptions classifies the options of the sink that the tests edit.
type dbOptions struct {
	Key []string `yaml:"key" reach:"planned" setting:"layout"`
	Nul string   `yaml:"nul" reach:"planned" setting:"row"`
}

// loaded returns a stream with 100 records, whose sink follows the configuration.
func loaded() planInput {
	settings := Settings{"decode.value.columns.qty": "bigint"}
	f := &Facts{Raw: map[record.Partition]record.Span{orders: {To: 100}},
		Sinks: []Sink{{Name: "db", Typed: true, Settings: settings, State: State{Written: []Settings{maps.Clone(settings)}}}}}
	f.Sinks[0].Keys = OfSink.Structs(reflect.TypeFor[dbOptions]())
	return planInput{f, &Options{}, &f.Sinks[0]}
}

func TestDecide(t *testing.T) {
	retry := []Step{{Kind: Rewrite, Sink: "db", Reasons: []string{"retry"}, Optional: true, Spans: Spans{orders: record.NewSpanSet(record.Span{To: 2})}}}
	missing := []Finding{{Kind: "rows_missing", Span: &record.Span{From: 10, To: 20}}}
	some := []string{"some rows"}
	for name, c := range map[string]struct {
		change        func(planInput)
		want, blocked string
	}{
		"nothing":                        {func(planInput) {}, "", ""},
		"edits and repairs share a pass": {func(in planInput) { in.retype(); in.set("key", "[id]"); in.db.Findings, in.Found = missing, retry }, "retype 0, rewrite 100", ""},
		"bytes ignore a type":            {func(in planInput) { in.retype(); *in.db = Sink{} }, "retype 0", ""},
		"an edit that was taken back":    {func(in planInput) { in.db.Written = append(in.db.Written, Settings{"nul": "replace"}) }, "rewrite 100", ""},
		"a repair keeps to its spans":    {func(in planInput) { in.db.Findings, in.Found = missing, retry }, "rewrite 12", ""},
		"a retry is optional":            {func(in planInput) { in.Found = retry }, "rewrite 2?", ""},
		"a retry blocks nothing":         {func(in planInput) { in.Found, in.db.Paused = retry, true }, "", ""},
		"an interrupted edit":            {func(in planInput) { in.db.Begun = &Edit{Reasons: some} }, "rewrite 100", ""},
		"half an edit cannot be kept":    {func(in planInput) { in.db.Begun, in.NewRowsOnly = &Edit{Reasons: some}, true }, "keep 0", "has begun"},
		"a refused edit is one step":     {func(in planInput) { in.db.Reshaped, in.db.Changes, in.NewRowsOnly = true, some, true }, "keep 0", "all rows"},
		"an earlier query":               {func(in planInput) { in.db.OtherQuery = true }, "rewrite 100", ""},
		"an accepted query":              {func(in planInput) { in.db.OtherQuery, in.db.Kept = true, true }, "", ""},
		"new rows only":                  {func(in planInput) { in.db.OtherQuery, in.NewRowsOnly = true, true }, "keep 0", ""},
		"a key for new rows":             {func(in planInput) { in.set("key", "[id]"); in.NewRowsOnly = true }, "keep 0", "all rows"},
		"a type for a range":             {func(in planInput) { in.retype(); in.Range = period.Range{From: 5} }, "retype 0, rewrite 0", "omit --from"},
		"a topic takes new rows":         {func(in planInput) { in.retype(); in.db.AppendOnly = true }, "retype 0, keep 0", ""},
		"a type without raw":             {func(in planInput) { in.retype(); in.NoRaw = true }, "retype 0, keep 0", "without raw"},
		"a loss":                         {func(in planInput) { in.db.Damage, in.db.Losses = some, some }, "rewrite 0", "--allow-loss"},
		"an allowed loss":                {func(in planInput) { in.db.Damage, in.db.Losses, in.AllowLoss = some, some, true }, "rewrite 0", ""},
		"expired rows and an edit":       {func(in planInput) { in.db.OtherQuery, in.db.Obstacles = true, Problems{{Kind: Expired}} }, "rewrite 100", "--partial"},
		"expired rows and a repair":      {func(in planInput) { in.db.Findings, in.db.Obstacles = missing, Problems{{Kind: Expired}} }, "rewrite 10", ""},
		"expired rows alone":             {func(in planInput) { in.db.Obstacles, in.db.Losses = Problems{{Kind: Expired}}, some }, "", ""},
		"an unreachable sink":            {func(in planInput) { in.db.Unreachable = "timeout" }, "inspect 0", "timeout"},
		"a backlog":                      {func(in planInput) { in.db.Lacks = 7 }, "fill 7", ""},
		"the backlog of a node":          {func(in planInput) { in.db.Lacks, in.Nodes.Running = 7, true }, "", ""},
		"the backlog of a blocked sink":  {func(in planInput) { in.db.Lacks, in.db.Stuck, in.Nodes.Running = 7, true, true }, "fill 7", ""},
		"a new sink beside a node":       {func(in planInput) { in.db.Lacks, in.db.Written, in.Nodes.Running = 100, nil, true }, "fill 100", ""},
		"phases":                         {func(in planInput) { in.db.Lacks, in.Found = 7, []Step{{Kind: "move", Phase: BeforeReload}} }, "move 0, fill 7", ""},
	} {
		in := loaded()
		c.change(in)
		var got []string
		blocked := ""
		for _, s := range Decide(in.Facts, in.Options) {
			got, blocked = append(got, fmt.Sprint(s.Kind, " ", s.Records, map[bool]string{true: "?"}[s.Optional])), blocked+s.Blocked
		}
		if strings.Join(got, ", ") != c.want || !strings.Contains(blocked, c.blocked) || c.blocked == "" && blocked != "" {
			t.Errorf("%s: got %q, blocked by %q; want %q, blocked by %q", name, got, blocked, c.want, c.blocked)
		}
	}
}

func TestOffsetsOfKafkaAreAnUpperBoundOfItsRecords(t *testing.T) {
	for cluster, want := range map[string]string{"MkU3OEVB": "rewrite up to 100 records from raw", "files:in": "rewrite 100 records from raw"} {
		in := loaded()
		in.Raw = map[record.Partition]record.Span{{Cluster: cluster, Topic: "orders"}: {To: 100}}
		in.db.OtherQuery = true
		if got := Decide(in.Facts, in.Options)[0].Text; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSettingsHaveNoDefaultsOrCredentials(t *testing.T) {
	got := SettingsOf(&struct {
		DSN  string    `yaml:"dsn"`
		Keep string    `yaml:"keep" default:"all"`
		Key  *[]string `yaml:"key"`
	}{"secret", "all", &[]string{"id"}}, nil)
	if !maps.Equal(got, Settings{"key": "[id]"}) {
		t.Errorf("got %v", got)
	}
}
