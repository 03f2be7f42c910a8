// Package coverage encodes the offsets that a sink has committed to an Iceberg table.
// docs/internals/formats/iceberg.md describes the format.
package coverage

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
)

const version = 1

// Coverage is the state of one sink in one snapshot. The zero value covers nothing. Methods do not
// modify it.
type Coverage struct {
	Spans map[record.Partition]record.SpanSet
	// Witnesses are rows of the latest commit that still had any. If one of them is in the table, that
	// commit has not been rolled back.
	Witnesses []Row
}

// Row identifies a row by its columns.
type Row struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

const maxWitnesses = 4

// With returns the coverage after a commit of these spans and rows.
func (c Coverage) With(spans, rows map[record.Partition]record.SpanSet) Coverage {
	out := Coverage{Spans: map[record.Partition]record.SpanSet{}, Witnesses: c.Witnesses}
	maps.Copy(out.Spans, c.Spans)
	for p, added := range spans {
		set := out.Spans[p].Clone()
		set.Union(added)
		out.Spans[p] = set
	}
	if witnesses := WitnessesOf(rows); len(witnesses) > 0 {
		out.Witnesses = witnesses
	}
	return out
}

// WitnessesOf returns the last of these rows for some of their partitions.
func WitnessesOf(rows map[record.Partition]record.SpanSet) (witnesses []Row) {
	for p, set := range rows {
		if all := set.Spans(); len(all) > 0 && len(witnesses) < maxWitnesses {
			witnesses = append(witnesses, Row{p.Topic, p.Number, all[len(all)-1].To - 1})
		}
	}
	return witnesses
}

// Missing returns the part of spans that is not covered, without empty sets.
func (c Coverage) Missing(spans map[record.Partition]record.SpanSet) map[record.Partition]record.SpanSet {
	out := map[record.Partition]record.SpanSet{}
	for p, set := range spans {
		if rest := set.Difference(c.Spans[p]); len(rest.Spans()) > 0 {
			out[p] = rest
		}
	}
	return out
}

// HasTwin reports whether another partition with the topic name and number of p is covered within s.
// Only the record ids tell the rows of the two apart.
func (c Coverage) HasTwin(p record.Partition, s record.Span) bool {
	for q, set := range c.Spans {
		if q != p && q.Topic == p.Topic && q.Number == p.Number && set.Overlaps(s) {
			return true
		}
	}
	return false
}

type document struct {
	Version   int     `json:"version"`
	Topics    []topic `json:"topics"`
	Witnesses []Row   `json:"witnesses,omitempty"`
}

type topic struct {
	Cluster    string           `json:"cluster"`
	Name       string           `json:"topic"`
	ID         string           `json:"topic_id"`
	Generation int32            `json:"generation,omitempty"`
	Partitions map[int32]string `json:"partitions"`
}

// String returns the stored form.
func (c Coverage) String() string {
	d := document{Version: version, Topics: []topic{}, Witnesses: c.Witnesses}
	index := map[record.Partition]int{}
	for _, p := range slices.SortedFunc(maps.Keys(c.Spans), record.Partition.Compare) {
		key := p
		key.Number = 0
		if _, ok := index[key]; !ok {
			index[key] = len(d.Topics)
			d.Topics = append(d.Topics, topic{p.Cluster, p.Topic, hex.EncodeToString(p.TopicID[:]), p.Generation, map[int32]string{}})
		}
		var text []byte
		for _, s := range c.Spans[p].Spans() {
			text = append(s.AppendText(text), ',')
		}
		d.Topics[index[key]].Partitions[p.Number] = strings.TrimSuffix(string(text), ",")
	}
	text, _ := json.Marshal(d) // cannot fail
	return string(text)
}

// Parse reads what String has written.
func Parse(text string) (Coverage, error) {
	var header struct{ Version int }
	if err := json.Unmarshal([]byte(text), &header); err != nil {
		return Coverage{}, err
	}
	if header.Version != version {
		return Coverage{}, fmt.Errorf("unsupported format version %d: this release reads version %d", header.Version, version)
	}
	var d document
	if err := json.Unmarshal([]byte(text), &d); err != nil {
		return Coverage{}, err
	}
	c := Coverage{Spans: map[record.Partition]record.SpanSet{}, Witnesses: d.Witnesses}
	for _, t := range d.Topics {
		id, err := record.ParseTopicID(t.ID)
		if err != nil {
			return Coverage{}, err
		}
		for number, spans := range t.Partitions {
			p := record.Partition{Cluster: t.Cluster, Topic: t.Name, TopicID: id, Number: number, Generation: t.Generation}
			set := c.Spans[p]
			for part := range strings.FieldsFuncSeq(spans, func(r rune) bool { return r == ',' }) {
				s, err := record.ParseSpan(part)
				if err != nil {
					return Coverage{}, fmt.Errorf("partition %s: %w", strconv.Quote(p.String()), err)
				}
				set.Add(s)
			}
			c.Spans[p] = set
		}
	}
	return c, nil
}
