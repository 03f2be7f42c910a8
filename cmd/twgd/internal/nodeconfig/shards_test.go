package nodeconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sources/files"
)

func TestFilesAreReadInOrderForASinkThatKeepsTheLatestRow(t *testing.T) {
	for _, c := range []struct {
		source, sink string
		shards       int
		noted        bool
	}{
		{shards: 4},
		{sink: ", keep: latest", shards: 1},
		{source: ", shards: 4", sink: ", keep: latest", shards: 4, noted: true},
	} {
		cfg, err := parse(fmt.Sprintf(`
streams:
  - name: orders
    source: {files: {from: "file:///data/in", key: id%s}}
    raw: {to: "file:///data/raw"}
    sinks: [{name: db, postgres: {dsn: "postgres://db/shop", table: orders, rows: typed%s}}]
`, c.source, c.sink))
		if err != nil {
			t.Fatal(err)
		}
		s := &cfg.Streams[0]
		notes := strings.Join(s.Notes(false), "\n")
		if got := s.Source.Options.(*files.Config).Shards; got != c.shards || strings.Contains(notes, "remove shards") != c.noted {
			t.Errorf("%+v: got %d shards and the notes %q", c, got, notes)
		}
	}
}
