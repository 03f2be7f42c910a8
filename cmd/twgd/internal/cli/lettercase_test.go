package cli

import (
	"fmt"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog/catalogtest"
)

func glueTables(l *damageLab) destination {
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key", "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_PROFILE": "", "AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull} {
		l.Setenv(name, value)
	}
	server := httptest.NewServer(catalogtest.NewGlue())
	l.Cleanup(server.Close)
	const options = `catalog: {api: glue, uri: "%s/iceberg", sigv4: {service: glue, region: us-east-1}}, location: "file://%s/db", table: "shop.{topic}"`
	return destination{options: fmt.Sprintf(options, server.URL, l.dir)}
}

func TestTopicsThatDifferInLetterCaseShareATableInGlue_Slow(t *testing.T) {
	l := newDamageLab(t, "iceberg", glueTables)
	debeziumReplica(l)
	l.options += ", rename_topic: [{match: hit, replace: Orders}, {match: spared, replace: orders}]"
	l.configure()
	send := func(topic string) {
		l.must(l.client.ProduceSync(l.Context(), &kgo.Record{Topic: topic, Key: []byte("1"), Value: []byte(`{"op":"c","after":{"id":1}}`)}).FirstErr())
	}
	send(hit)
	l.run(exit.Done, "run --once --strict")
	send(spared)
	l.run(exit.Audit, "run --once --strict", "merged rows: 1")
	l.run(exit.Done, "audit --values", "0 differences, 1 merged row")
}
