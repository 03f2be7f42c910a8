package cli

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// newTopic creates a topic with one record. An empty key is null.
func (l *lab) newTopic(name, key, value string) {
	l.Helper()
	_, err := kadm.NewClient(l.client).CreateTopic(l.Context(), 1, 1, nil, name)
	l.must(err)
	r := &kgo.Record{Topic: name, Value: []byte(value)}
	if key != "" {
		r.Key = []byte(key)
	}
	l.must(l.client.ProduceSync(l.Context(), r).FirstErr())
}

func TestInitReplicatesTheTablesOfAPrefix_Slow(t *testing.T) {
	t.Parallel()
	const key, insert = `{"id":1}`, `{"op":"c","before":null,"after":{"id":1},"source":{}}`
	l := newLab(t)
	from := fmt.Sprintf("kafka://%s/db.*", l.broker.ListenAddrs()[0])
	l.newTopic("db", `{"databaseName":"shop"}`, `{"ddl":"CREATE TABLE"}`)
	l.newTopic("db.history", "", `{"ddl":"CREATE TABLE"}`)
	l.wants(exit.Failed, []string{"no topic that begins with db. has Debezium's change events"}, "init", "--from", from, "--to", l.dir+"/lake")

	l.newTopic("db.shop.orders", key, insert)
	l.newTopic("db.shop.log", "", insert)
	l.newTopic("db.shop.debezium_signal", key, insert)
	file := l.initialized(exit.Done, []string{"Chose 2 tables", "no change events: db.history, db.shop.debezium_signal.", "no replica: db.shop.log.", "schemas.enable=true"},
		from, "--delta")

	l.newTopic("db.shop.later", key, insert)
	l.newTopic("db.transaction", `{"id":"1"}`, `{"status":"BEGIN"}`)
	l.wants(exit.Done, []string{"db: loaded 2 new records", "db_keyless: loaded 1 new record"}, "run", "--once", "--strict", "-c", file)
	l.wants(exit.Done, []string{"2 rows compared with raw, 0 differences"}, "audit", "--values", "-c", file)
	folders, err := os.ReadDir(l.dir + "/lake")
	l.must(err)
	var tables []string
	for _, folder := range folders {
		tables = append(tables, folder.Name())
	}
	if want := []string{"shop_later", "shop_log_changes", "shop_orders"}; !slices.Equal(tables, want) {
		t.Errorf("the lake has %v, want %v", tables, want)
	}
}

func TestInitRefusesOtherPatternsOfTopics(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.wants(exit.Usage, []string{"before the asterisk"}, "init", "--from", "kafka://"+l.broker.ListenAddrs()[0]+"/*", "--to", l.dir+"/lake")
	l.wants(exit.Usage, []string{"PREFIX.*"}, "init", "--from", l.topicURL(), "--set", "topics_regex=^db", "--to", l.dir+"/lake")
}
