//go:build e2e

package e2e

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// takeTurn lets a node write one record to the sinks.
func (b *bed) takeTurn(node *harness.Node, value string) {
	b.sendValue(value)
	b.node = node.Start()
	b.committed()
	b.stop()
}

func (b *bed) hasValues(dsn string, want ...string) {
	b.Helper()
	if got := harness.Query[string](b.T, dsn, "SELECT v FROM orders ORDER BY __kafka_offset"); !slices.Equal(got, want) {
		b.Errorf("the table has %q, want %q", got, want)
	}
}

// The two releases take turns, as the nodes of a rolling upgrade do.
func TestPlansOfEarlierReleaseKeepTheirResults_Long(t *testing.T) {
	t.Parallel()
	dsn := suite.Database(t)
	b := layTable(t, `select concat(regexp_replace(name, '\w', '*', 'g'), '|', substring(ref from '2026'), '|', try_cast(ref as date)) as v from s`, harness.ToPostgres("db", dsn))
	released, err := servers.Release(t.Context(), "0.2.0")
	harness.Must(t, err)
	earlier := *suite
	earlier.Program = released
	old, current := earlier.Node(t, "a", b.stream), b.node
	for _, node := range []*harness.Node{old, current, old, current} {
		b.takeTurn(node, `{"name":"José","ref":"March 1, 2026"}`)
	}
	const before, after = "***é||", "****|2026|2026-03-01"
	b.hasValues(dsn, before, after, before, after)

	harness.Exec(t, dsn, "TRUNCATE orders, _twg_coverage")
	b.takeTurn(current, `{"name":"José","ref":"March 1, 2026"}`)
	b.hasValues(dsn, before, after, before, after, after)
	b.exits(0, "", "audit", "--values")

	b.exits(0, "rebuilt", "sink", "rebuild", "s/db")
	b.hasValues(dsn, after, after, after, after, after)
}

func TestKeyedHashSurvivesAChangeOfItsKey_Long(t *testing.T) {
	t.Parallel()
	const first, second, record = "the first key, 0123", "the second key, 4567", `{"email":"ann@example.com"}`
	pseudonym := func(key string) string {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte("ann@example.com"))
		return hex.EncodeToString(mac.Sum(nil))
	}
	dsn := suite.Database(t)
	b := layTable(t, "select encode(hmac(email, secret('pii'), 'sha256'), 'hex') as v from s", harness.ToPostgres("db", dsn))
	configure := func(secrets ...map[string]any) {
		b.node.Streams[0].Secrets = secrets
		b.node.Config()
	}
	configure(map[string]any{"name": "pii", "value": first})
	b.takeTurn(b.node, record)
	configure(map[string]any{"name": "pii", "value": second})
	b.takeTurn(b.node, record)
	b.hasValues(dsn, pseudonym(first), pseudonym(second))
	if code, out := b.node.Ask("audit", "--values"); code == 0 || !strings.Contains(out, "need the key that the secret pii had before") {
		t.Errorf("without the first key, the audit exits with code %d:\n%s", code, out)
	}

	configure(map[string]any{"name": "pii", "value": second}, map[string]any{"name": "earlier", "value": first})
	b.exits(0, "", "audit", "--values")
	b.exits(0, "rebuilt", "sink", "rebuild", "s/db")
	b.hasValues(dsn, pseudonym(second), pseudonym(second))

	_, shown := b.node.Ask("config", "show")
	written := shown + b.node.Log()
	harness.Must(t, filepath.WalkDir(strings.TrimPrefix(b.raw, "file://"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		written += string(content)
		return err
	}))
	if !strings.Contains(shown, "name: earlier") || !strings.Contains(written, `"fingerprint"`) || strings.Contains(written, first) || strings.Contains(written, second) {
		t.Errorf("a key is shown, logged or stored, or the plans were not found:\n%s", shown)
	}
}
