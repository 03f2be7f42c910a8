package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRunWarnsOfRecordsThatWereCompactedDuringAStop_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, err := kadm.NewClient(l.client).AlterTopicConfigs(l.Context(), []kadm.AlterConfig{
		{Name: "cleanup.policy", Value: new("compact")}, {Name: "delete.retention.ms", Value: new("1")}}, "orders")
	l.must(err)
	file := l.inferring("select * from orders")
	run := func(records int64) {
		stop := l.start(file)
		defer stop()
		l.covered(records)
	}
	l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Key: []byte("kept"), Value: []byte(`{"n":0}`)}).FirstErr())
	run(1)
	for range 3 {
		l.produce(`{"n":1}`)
	}
	l.broker.Compact()
	run(4)
	if log := l.lines.String(); strings.Count(log, "deletes may have been missed") != 1 {
		t.Errorf("the log is\n%s", log)
	}
}
