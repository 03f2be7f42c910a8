package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// This file has the accidents that concern rows older than raw.

var tableSinks = []string{"iceberg", "delta", "postgres"}

func replica(l *damageLab) { l.options = ", keep: latest" }

func loadsOnce(l *damageLab) { l.twgd("run", "--once", "-c", l.file) }

func applies(l *damageLab) { l.run(exit.Done, "apply --yes") }

// repairsInPart runs an apply that cannot reach the old rows, and then lets the table store a time again.
func repairsInPart(flags, remedy string) func(*damageLab) {
	return func(l *damageLab) {
		l.run(exit.Audit, "apply --yes "+flags, "older than raw", remedy)
		loadsOnce(l)
	}
}

// besideANode lets an accident happen while a node writes, until that reports it.
func besideANode(happen func(*damageLab)) func(*damageLab) {
	return func(l *damageLab) {
		options := l.options
		l.options += ", roll: {age: 1s}"
		l.configure()
		defer func() { l.options = options }()
		defer l.start(l.file)()
		l.until("the node listens", func() bool { return l.node.Address() != "" })
		l.until("the node knows a time", func() bool { return !l.status().Sinks[0].Through.IsZero() })
		happen(l)
		l.until("the headline reports damage", func() bool {
			l.send(hit)
			time.Sleep(250 * time.Millisecond)
			return len(l.status().Sinks[0].Findings) > 0
		})
	}
}

func dropTable(l *damageLab) {
	switch l.kind {
	case "postgres":
		l.exec("DROP TABLE hit")
	case "delta":
		l.must(os.RemoveAll(l.dir + "/db/" + hit))
	case "iceberg":
		l.must(icebergTableOf(l.destination.options, hit).send(l.Context(), http.MethodDelete, "", nil))
	}
}

// addLateReplica lets raw delete records of the topic that is hit, before the stream gets the sink db.
func addLateReplica(l *damageLab) {
	run := func(raw string) {
		l.raw = raw
		l.configure()
		text, err := os.ReadFile(l.file)
		l.must(err)
		before, _, _ := strings.Cut(string(text), "sinks:")
		l.must(os.WriteFile(l.file, fmt.Appendf(nil, `%ssinks: [{name: first, parquet: {to: "file://%s/first"}}]`, before, l.dir), 0o644))
		l.send(hit)
		l.run(exit.Done, "run --once")
	}
	for i := 0; i == 0 || decode[[]chainInfo](l.lab, exit.Done, "raw", "ls", "--topic", hit, "-c", l.file)[0].Genesis == 0; i++ {
		if i == 30 {
			l.Fatal("raw has deleted nothing")
		}
		run(", fold: 1s, retain: 1ms")
	}
	l.raw = ", retain: 30d"
	replica(l)
	l.configure()
}

// undoMask applies a mask, loads more, and rolls the table back. A single load then notices that.
func undoMask(l *damageLab) {
	var rollBack func() error
	var err error
	if l.kind == "iceberg" {
		rollBack, err = icebergTableOf(l.destination.options, hit).savepoint(l.Context())
	} else {
		bucket, openErr := objstore.Open(l.Context(), "file://"+l.dir+"/db/"+hit, objstore.Options{})
		l.must(openErr)
		defer bucket.Close()
		rollBack, err = deltaSavepoint(l.Context(), bucket)
	}
	l.must(err)
	l.kind = "from: hidden, " + l.kind
	l.stream += "\n    tables: [{name: hidden, sql: \"select * replace (id % 2 as id) from s\"}]"
	l.configure()
	l.run(exit.Done, "apply --yes --allow-loss")
	l.load()
	l.must(rollBack())
	loadsOnce(l)
}

// icebergTable is the URL of a table in a REST catalog.
type icebergTable string

// icebergTableOf returns a table in the catalog that the options of a sink name.
func icebergTableOf(options, name string) icebergTable {
	return icebergTable(regexp.MustCompile(`http://[^"]+`).FindString(options) + "/v1/namespaces/shop/tables/" + name)
}

func (t icebergTable) send(ctx context.Context, method, body string, reply *icebergReply) error {
	request, err := http.NewRequestWithContext(ctx, method, string(t), strings.NewReader(body))
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", method, t, response.Status)
	}
	if reply == nil {
		return nil
	}
	return json.NewDecoder(response.Body).Decode(reply)
}

type icebergReply struct {
	Metadata struct {
		Refs map[string]struct {
			ID int64 `json:"snapshot-id"`
		}
	}
}

// savepoint returns what rolls the table back to its present snapshot.
func (t icebergTable) savepoint(ctx context.Context) (rollBack func() error, _ error) {
	var now icebergReply
	err := t.send(ctx, http.MethodGet, "", &now)
	update := fmt.Sprintf(`{"updates":[{"action":"set-snapshot-ref","ref-name":"main","type":"branch","snapshot-id":%d}]}`, now.Metadata.Refs["main"].ID)
	return func() error { return t.send(ctx, http.MethodPost, update, nil) }, err
}

// deltaVersion has the actions that make up a version of a Delta table.
type deltaVersion struct {
	number   int
	files    map[string]json.RawMessage // the add actions, by their path and deletion vector
	metadata json.RawMessage
}

func readDeltaVersion(ctx context.Context, table objstore.Bucket) (deltaVersion, error) {
	v := deltaVersion{number: -1, files: map[string]json.RawMessage{}}
	entries, err := table.List(ctx, "_delta_log/", "", 0)
	for _, e := range entries {
		if path.Ext(e.Key) != ".json" {
			continue
		}
		text, err := table.Read(ctx, e.Key)
		if err != nil {
			return v, err
		}
		v.number++
		for line := range strings.Lines(string(text)) {
			var action struct{ Add, Remove, MetaData json.RawMessage }
			if err := json.Unmarshal([]byte(line), &action); err != nil {
				return v, err
			}
			switch {
			case action.Add != nil:
				v.files[deltaFileID(action.Add)] = action.Add
			case action.Remove != nil:
				delete(v.files, deltaFileID(action.Remove))
			case action.MetaData != nil:
				v.metadata = action.MetaData
			}
		}
	}
	return v, err
}

func deltaFileID(action json.RawMessage) string {
	var file struct {
		Path           string
		DeletionVector struct {
			PathOrInlineDv string
			Offset         int
		}
	}
	_ = json.Unmarshal(action, &file) // the whole line was valid
	return fmt.Sprint(file)
}

// deltaSavepoint returns what restores the present version of a table.
func deltaSavepoint(ctx context.Context, table objstore.Bucket) (rollBack func() error, _ error) {
	saved, err := readDeltaVersion(ctx, table)
	return func() error {
		now, err := readDeltaVersion(ctx, table)
		if err != nil {
			return err
		}
		entry := fmt.Appendf(nil, `{"commitInfo":{"operation":"RESTORE","operationParameters":{"version":%d}}}`+"\n"+`{"metaData":%s}`+"\n", saved.number, saved.metadata)
		for _, id := range slices.Sorted(maps.Keys(now.files)) {
			if saved.files[id] == nil {
				entry = fmt.Appendf(entry, `{"remove":{"deletionTimestamp":%d,%s}`+"\n", time.Now().UnixMilli(), now.files[id][1:])
			}
		}
		for _, id := range slices.Sorted(maps.Keys(saved.files)) {
			if now.files[id] == nil {
				entry = fmt.Appendf(entry, `{"add":%s}`+"\n", saved.files[id])
			}
		}
		return table.Create(ctx, fmt.Sprintf("_delta_log/%020d.json", now.number+1), entry)
	}, err
}
