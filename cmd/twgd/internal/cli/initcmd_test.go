package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
)

// initialized runs init with a lake as the destination, checks what it says, and saves its configuration.
func (l *lab) initialized(code int, texts []string, from string, flags ...string) (file string) {
	l.Helper()
	got, config, said := l.twgd(append([]string{"init", "--from", from, "--to", l.dir + "/lake"}, flags...)...)
	for _, text := range texts {
		if got != code || !strings.Contains(said+config, text) {
			l.Errorf("init exits with code %d, want %d and %q:\n%s%s", got, code, text, said, config)
		}
	}
	file = filepath.Join(l.dir, "twgd.yaml")
	l.must(os.WriteFile(file, []byte(strings.Replace(config, "node: {", `node: {http: "127.0.0.1:0", `, 1)), 0o644))
	return file
}

func (l *lab) topicURL() string { return "kafka://" + l.broker.ListenAddrs()[0] + "/orders" }

func TestInitWritesAConfigurationThatLoadsAFile_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	csv, _ := l.csvStream("id,qty,price,day\n1,3,12.50,2026-01-05\n2,NA,8,2026-01-06\n")
	l.initialized(exit.Done, []string{"a sample of 1 record", "no types are declared"}, csv, "--sample", "1")
	file := l.initialized(exit.Done, []string{"all of the source, 2 records", "qty: bigint", `price: "decimal(18,2)"`, "day: date"}, csv)
	if _, err := os.Stat(l.dir + "/lake-twgd"); err == nil {
		t.Error("init has written files")
	}
	l.wants(exit.Done, []string{"loaded 2 new records"}, "run", "--once", "--strict", "-c", file)
	l.wants(exit.Done, []string{"values: 2 rows compared with raw, 0 differences"}, "audit", "--end-to-end", "-c", file)

	l.must(os.WriteFile(filepath.Join(filepath.Dir(csv), "broken.parquet"), []byte("PAR1 and no footer"), 0o644))
	l.initialized(exit.Incomplete, []string{"# Not ready:", "broken.parquet"}, filepath.Dir(csv))
}

func TestInitReadsAFolderOfXMLAndRepeatsTheWarningsOfTheSource_Slow(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	in := filepath.Join(l.dir, "in")
	l.must(os.Mkdir(in, 0o755))
	l.must(os.WriteFile(in+"/notes.txt", []byte("text"), 0o644))
	l.wants(exit.Failed, []string{"none is selected"}, "init", "--from", in, "--to", l.dir+"/lake")
	l.must(os.WriteFile(in+"/a.xml", []byte("<all><order><id>1</id></order><order><id>2</id></order></all>"), 0o644))
	l.initialized(exit.Done, []string{"2 records", "format: xml"}, in)
	l.must(os.WriteFile(in+"/a.json", []byte("{\n"+`"id": 7, "data": [`+strings.Repeat(`{"id": 1}, `, 50)+`{"id": 2}]}`), 0o644))
	l.initialized(exit.Done, []string{"# Warning: ", "json.records"}, in+"/a.json")
}

func TestInitSamplesATopicWithoutJoiningAGroup(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.initialized(exit.Incomplete, []string{"no records yet", "nothing was checked"}, l.topicURL())
	l.produce(`{"qty":3}`, `{"qty":4}`, `{"qty":5}`, `{"qty":`, `{"qty":0.25}`)
	l.initialized(exit.Done, []string{"a sample of 2 records", "qty: double", "roll: {age: 1h}"}, l.topicURL(), "--sample", "2")
	l.initialized(exit.Done, []string{"all of the source, 5 records", "1 sampled record would be rejected"}, l.topicURL())
	if groups, err := kadm.NewClient(l.client).ListGroups(t.Context()); err != nil || len(groups) > 0 {
		t.Errorf("the broker has the groups %v, %v", groups, err)
	}
	l.wants(exit.Failed, []string{"--from", "absent"}, "init", "--from", l.topicURL()+"-absent", "--to", l.dir)
}

func TestInitCountsMisfits(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.produce(`{"id":1,"_key":1}`, `{"id":2,"_key":2}`)
	l.initialized(exit.Done, []string{"2 sampled values would not fit a column", "_key"}, l.topicURL())
}

func TestInitFindsChangeEventsThroughTheRegistry(t *testing.T) {
	t.Parallel()
	const envelope = `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"int"}]}]},
		{"name":"after","type":["null","Value"]},{"name":"source","type":"string"},{"name":"op","type":"string"}]}`
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		_ = json.NewEncoder(w).Encode(map[string]any{"id": 1, "version": 1, "schema": envelope})
	}))
	defer registry.Close()
	l := newLab(t)
	l.produce("\x00\x00\x00\x00\x01" + "\x00\x02\x0e\x00\x02c")
	l.initialized(exit.Incomplete, []string{"Confluent's schema registry frames", "--registry URL", "${SCHEMA_REGISTRY_URL}"}, l.topicURL())
	l.initialized(exit.Done, []string{"registry: main", "unwrap: debezium", registry.URL}, l.topicURL(), "--registry", registry.URL)
}

func TestANewFieldKeepsItsFractionsWithTheConfigurationOfInit(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"topic", "files"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			l := newLab(t)
			from := l.topicURL()
			send := func(name, header, row, value string) { l.produce(value) }
			if source == "files" {
				from = l.dir + "/in"
				send = func(name, header, row, _ string) { l.exported("in/"+name+".csv", header+"\n"+row+"\n", 1) }
			}
			send("a", "id", "1", `{"id":1}`)
			e := &edited{lab: l, file: l.initialized(exit.Done, []string{"id: bigint"}, from)}
			e.replace("parquet: {", "files: {format: ndjson, ")
			e.run(exit.Done, "run --once --strict")
			send("b", "id,tip,ref", "2,2,9007199254740993", `{"id":2,"tip":2,"ref":9007199254740993}`)
			e.run(exit.Done, "run --once --strict")
			send("c", "id,tip", "3,2.5", `{"id":3,"tip":2.5}`)
			e.run(exit.Done, "run --once --strict")
			e.has("lake", "tip", "1=<nil> 2=2 3=2.5")
			e.run(exit.Done, "audit --values --strict", "3 rows compared with raw, 0 differences")
			e.run(exit.Done, "plan --check")
			if rows := fmt.Sprint(e.contents("lake", ".ndjson")); !strings.Contains(rows, `"ref":9007199254740993`) {
				t.Errorf("the rows lack the exact reference: %s", rows)
			}
		})
	}
}
