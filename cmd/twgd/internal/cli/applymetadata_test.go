package cli

import (
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/internal/change"
)

// newKeyedLab returns a lab whose records have their address as their key, and whose sink has all metadata columns.
func newKeyedLab(t *testing.T, kind sinkKind) *oldRowLab {
	l := newLabOf(t, kind)
	l.source = ", key: email"
	l.sink = strings.TrimSuffix(l.sink, "}") + ", metadata: all}"
	return l
}

// setMetadata replaces the sink's option metadata, and any options after it.
func (l *oldRowLab) setMetadata(options string) {
	l.sink = regexp.MustCompile(`metadata: .*`).ReplaceAllString(l.sink, "metadata: "+options+"}")
}

// rowsWith counts the values in a metadata column. It asks Postgres directly, because that sink does not read the
// columns that it omits.
func (l *oldRowLab) rowsWith(name string) int {
	l.Helper()
	dsn := regexp.MustCompile(`dsn: "(.*?)"`).FindStringSubmatch(l.sink)
	if dsn == nil {
		return len(l.values(name))
	}
	conn, err := pgconn.Connect(l.Context(), dsn[1])
	l.must(err)
	defer conn.Close(l.Context())
	results, err := conn.Exec(l.Context(), "SELECT 1 FROM orders t WHERE to_jsonb(t) ->> '"+name+"' IS NOT NULL").ReadAll()
	l.must(err)
	return len(results[0].Rows)
}

func (l *oldRowLab) hasKeys(want int) {
	l.Helper()
	if got := l.rowsWith("__kafka_key"); got != want {
		l.Fatalf("%d rows have a key, want %d", got, want)
	}
}

// continuesWithoutMetadata checks that the sink takes another record, and that no row has any optional metadata.
func (l *oldRowLab) continuesWithoutMetadata() {
	l.Helper()
	l.load("")
	for _, name := range change.OptionalMetadata {
		if n := l.rowsWith(name); n > 0 {
			l.Fatalf("column %s has %d values", name, n)
		}
	}
	l.has("id", func(id int) string { return fmt.Sprint(id) })
	l.isSettled()
	l.says(exit.Done, "audit --values")
}

func kindsWithMetadata() map[string]sinkKind {
	kinds := maps.Clone(lakeKinds)
	kinds["files"] = func(*testing.T) string { return `files: {to: "s3://bucket/db", format: ndjson, rows: typed}` }
	return kinds
}

func TestNarrowedMetadataIsRemovedFromExistingRows_Slow(t *testing.T) {
	forEachKind(t, kindsWithMetadata(), narrowMetadata)
}

func narrowMetadata(t *testing.T, kind sinkKind) {
	l := newKeyedLab(t, kind)
	l.load("", "")
	l.setMetadata("key")
	l.load("") // a node may load the edit before the apply
	l.hasKeys(2)
	out := l.says(exit.Done, "apply --yes", "-> key", "the values of __kafka_key", "No data will be lost")
	if strings.Contains(out, "only new rows") {
		t.Errorf("the plan contradicts itself:\n%s", out)
	}
	l.continuesWithoutMetadata()
	l.says(exit.Done, "sink rebuild orders/db")
	l.continuesWithoutMetadata()
	l.has("email", address)

	l.setMetadata("all")
	l.says(exit.Done, "apply --yes", "only new rows follow the edit")
	l.load("")
	l.hasKeys(1)
}

func TestNarrowedMetadataIsRemovedFromRowsOlderThanRaw_Slow(t *testing.T) {
	forEachKind(t, kindsWithMetadata(), narrowOldMetadata)
}

func narrowOldMetadata(t *testing.T, kind sinkKind) {
	l := newKeyedLab(t, kind)
	l.load("", "")
	l.expire()
	l.setMetadata("key")
	l.says(exit.Refused, "apply --yes", "the rows older than raw permanently lose their keys", "--allow-loss")
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.continuesWithoutMetadata()
	l.has("email", address)
	l.says(exit.Audit, "sink rebuild orders/db --partial")
	l.continuesWithoutMetadata()
}

func TestAMaskAndNarrowedMetadataAreAppliedTogether_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, maskAndNarrow)
}

func maskAndNarrow(t *testing.T, kind sinkKind) {
	const warning = "the keys of the records have the values of column email, and __kafka_key keeps them; set metadata: key"
	l := newKeyedLab(t, kind)
	l.load("", "")
	l.expire()
	l.query = "select * replace (id + 100 as id) from orders"
	if out := l.says(exit.Done, "plan --allow-loss"); strings.Contains(out, "__kafka_key") {
		t.Errorf("the keys do not have that column:\n%s", out)
	}
	l.query = hashEmail
	l.says(exit.Done, "plan --allow-loss", warning)
	l.setMetadata("key")
	if out := l.says(exit.Done, "apply --yes --allow-loss", "older than raw masked"); strings.Contains(out, warning) {
		t.Errorf("the plan still warns:\n%s", out)
	}
	l.continuesWithoutMetadata()
	l.has("email", hashedAddress)
}

func TestMetadataThatAnApplyHasLeftCanBeRemovedLater_Slow(t *testing.T) {
	forEachKind(t, lakeKinds, narrowLater)
}

func narrowLater(t *testing.T, kind sinkKind) {
	l := newKeyedLab(t, kind)
	l.load("", "")
	l.expire()
	keys := len(l.records)
	l.setMetadata("key")
	l.says(exit.Done, "apply --yes --new-rows-only", "only new rows follow the edit")
	l.load("")
	l.says(exit.Done, "apply --yes")
	l.says(exit.Done, "plan --check", "may keep their keys, headers and timestamps; to remove them, run `twgd apply --allow-loss`")
	l.hasKeys(keys)
	l.endsWith("apply --yes --allow-loss", "Applied.")
	l.continuesWithoutMetadata()
}

var replicaKinds = map[string]sinkKind{"delta": deltaSink, "iceberg": icebergSink}

func TestAReplicaLosesItsMetadata_Slow(t *testing.T) { forEachKind(t, replicaKinds, narrowReplica) }

func narrowReplica(t *testing.T, kind sinkKind) {
	const latest = ", keep: latest, key: [id], key_from: value, deletes: ignore"
	l := newKeyedLab(t, kind)
	l.setMetadata("all" + latest)
	l.load("", "")
	l.expire()
	l.setMetadata("key" + latest)
	l.says(exit.Done, "apply --yes --allow-loss", "Applied.")
	l.continuesWithoutMetadata()
	l.has("email", address)
}

func TestAReplicaKeepsTheRecordKeyThatIdentifiesItsRows_Slow(t *testing.T) {
	forEachKind(t, replicaKinds, refuseToOmitTheKey)
}

func refuseToOmitTheKey(t *testing.T, kind sinkKind) {
	l := newKeyedLab(t, kind)
	l.setMetadata("all, keep: latest")
	l.load("", "")
	l.setMetadata("key, keep: latest")
	l.says(exit.Refused, "apply --yes --allow-loss", "omits the column __kafka_key", "set metadata: source")
	l.setMetadata("source, keep: latest")
	l.says(exit.Done, "apply --yes")
	l.load("")
	l.hasKeys(3)
}
