package cli

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
)

const recordUsage = "the `RECORD` at TOPIC/PARTITION@OFFSET, such as orders/0@3; may be repeated"

// parseRecords parses the values of --record. A topic may be followed by its id, as `quarantine causes` prints it.
func parseRecords(texts []string, partitions []record.Partition) (recordSet, error) {
	records := recordSet{}
	for _, text := range texts {
		at := strings.LastIndexByte(text, '@')
		offset, err := strconv.ParseUint(text[at+1:], 10, 62)
		if at < 0 || err != nil {
			return nil, fmt.Errorf("--record %q: expected TOPIC/PARTITION@OFFSET, such as orders/0@3", text)
		}
		named := slices.DeleteFunc(slices.Clone(partitions), func(p record.Partition) bool { return p.Path() != text[:at] && p.String() != text[:at] })
		if len(named) == 0 {
			return nil, fmt.Errorf("--record %q: the stream has no such partition; `twgd raw ls` lists them", text)
		}
		if len(named) > 1 {
			return nil, fmt.Errorf("--record %q: several topics have had this name; add the id, as in %s@%d", text, named[0].Path(), offset)
		}
		records.add(named[0], record.Span{From: int64(offset), To: int64(offset) + 1})
	}
	return records, nil
}
