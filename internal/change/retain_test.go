package change

import (
	"fmt"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/internal/record"
)

func TestOnlyANewOrShorterRetentionOfExistingRowsIsALoss(t *testing.T) {
	const day = 24 * time.Hour
	rows := &Expiring{Rows: 100}
	for _, c := range []struct {
		accepted, configured time.Duration
		destination          Destination
		want                 string
	}{
		{90 * day, 90 * day, Destination{}, ""},
		{0, 90 * day, Destination{Expiring: rows}, "retain: forever -> 90d, blocked true: [100 rows are deleted now]"},
		{0, 90 * day, Destination{Expiring: rows, Older: true}, "retain: forever -> 90d, blocked true: [100 rows are deleted now " +
			"rows older than raw expire in groups, each when its newest record is 90d old, so some older rows may stay until then]"},
		{90 * day, 30 * day, Destination{Expiring: &Expiring{}}, "retain: 90d -> 30d, blocked true: [0 rows are deleted now]"},
		{0, 90 * day, Destination{}, "retain: forever -> 90d, blocked true: [the rows that are deleted now could not be counted: the sink was not inspected]"},
		{90 * day, 365 * day, Destination{}, "retain: 90d -> 365d, blocked false: [rows that have expired do not come back]"},
		{90 * day, 0, Destination{}, "retain: 90d -> forever, blocked false: [rows that have expired do not come back]"},
	} {
		k := Sink{Name: "db", Settings: Settings{}, Keeps: c.configured, State: State{Written: []Settings{{}}, Retain: c.accepted}, Destination: c.destination}
		f := &Facts{Raw: map[record.Partition]record.Span{{Topic: "orders"}: {To: 250}}, Sinks: []Sink{k}}
		var got string
		for _, s := range Decide(f, &Options{}) {
			if s.Kind == Expire {
				got += fmt.Sprintf("%s, blocked %t: %v", s.Text, s.Blocked != "", s.Effects)
			}
		}
		if got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

func TestAcceptedRetentionOutlastsAnApplyAndIsNoEdit(t *testing.T) {
	ctx, store := t.Context(), Store{Bucket: storetest.NewFaultBucket(), Stream: "s"}
	if err := store.AcceptRetention(ctx, "db", time.Hour); err != nil {
		t.Fatal(err)
	}
	if err := store.Settle(ctx, "db", Settings{}, false); err != nil {
		t.Fatal(err)
	}
	if err := store.Bucket.Replace(ctx, store.retainKey("lake"), []byte("{")); err != nil {
		t.Fatal(err)
	}
	states, err := store.Load(ctx, map[string]Settings{"db": {}, "lake": {}})
	if db, lake := states["db"], states["lake"]; err != nil || db.Retain != time.Hour || len(db.Written) != 1 || lake.Retain != 0 || len(lake.Corrupt) > 0 {
		t.Errorf("the states are %+v, %v", states, err)
	}
}
