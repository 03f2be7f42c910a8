package postgres

import (
	"context"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// A record's rows are identified by its id. With metadata: offset, they are identified by topic, partition and offset,
// or in a replica by the position in their version, which also tells topics of the same name apart.

// OmitsIDs implements ability.IDOmitter.
func (s *Sink) OmitsIDs() bool { return s.opts.policy().OmitsIDs() }

// recordColumns returns the columns that identify a record, unless the table is a replica without ids.
func recordColumns(noID bool) []string {
	if noID {
		return []string{names[colTopic], names[colPartition], names[colOffset]}
	}
	return []string{names[colID]}
}

// rowColumns returns the columns that identify a row of a table with rows for each record.
func rowColumns(noID, indexed bool) []string {
	if indexed {
		return append(recordColumns(noID), column.RowIndex)
	}
	return recordColumns(noID)
}

func (t *table) rowColumns() []string { return rowColumns(t.metadata.NoID, t.indexed) }

// keyText returns columns as a constraint lists them.
func keyText(columns []string) string { return "(" + strings.Join(columns, ", ") + ")" }

// sameSQL returns the condition that the rows t and l are equal in some columns.
func sameSQL(columns []string) string {
	terms := make([]string, len(columns))
	for i, name := range columns {
		terms[i] = "t." + name + " = l." + name
	}
	return strings.Join(terms, " AND ")
}

// hasIndexOn reports whether a result of uniqueIndexes has an index on exactly these columns.
func hasIndexOn(unique [][]string, columns []string) bool {
	sorted := slices.Sorted(slices.Values(columns))
	return slices.ContainsFunc(unique, func(index []string) bool { return slices.Equal(index, sorted) })
}

// identifiesRecords reports whether a primary key is that of a table with rows for each record.
func identifiesRecords(primary []string) bool {
	return slices.Contains(primary, names[colID]) || slices.Contains(primary, names[colOffset])
}

// handleSQL returns an expression that identifies the record of the row r within its partition, and its type.
func (t *table) handleSQL() (expression, sqlType string) {
	switch {
	case !t.metadata.NoID:
		return "r." + names[colID], "uuid"
	case t.latest != nil:
		return "substr(encode(r." + versionColumn + ", 'hex'), 17, 48)", "text"
	}
	return "r." + names[colOffset], "bigint"
}

// handleOf returns the value of handleSQL for a record.
func (t *table) handleOf(p record.Partition, r sinks.Erased) string {
	switch {
	case !t.metadata.NoID:
		return r.ID.String()
	case t.latest != nil:
		return versionPosition(p, r.Offset)
	}
	return offset(r.Offset)
}

// handledSQL returns the end of a statement that selects the rows r of p whose handles are in the array $1. The handles
// are joined, since older servers compare each row with all elements of an array.
func (t *table) handledSQL(p record.Partition) string {
	expression, sqlType := t.handleSQL()
	text := "unnest($1::" + sqlType + "[]) e (id) WHERE " + expression + " = e.id"
	if t.metadata.NoID && t.latest == nil {
		text += " AND r.__kafka_topic = " + literal(p.Topic) + " AND r.__kafka_partition = " + number(p)
	}
	return text
}

// checkIDColumn refuses a table that has record ids although the sink omits them, or a replica whose rows lack them.
func (s *Sink) checkIDColumn(t *table, columns map[string]found) error {
	_, has := columns[names[colID]]
	_, replica := columns[versionColumn]
	switch {
	case has && s.OmitsIDs():
		return s.blocks("table %s has the column %s, which metadata: offset omits; %w", t.name, names[colID], errConvertible)
	case !has && replica && !s.OmitsIDs():
		return s.blocks("table %s: column missing: %s, which only metadata: offset omits; %w", t.name, names[colID], errConvertible)
	}
	return nil
}

// takenSQL selects the partitions that have covered some offsets under the topic name and number of a given one. Without
// topic ids, another stream's topic may be in another cluster.
const takenSQL = ` WHERE table_name = $1 AND topic = $2 AND partition = $3
  AND ((topic_id, generation) <> ($4::uuid, $5::integer) OR topic_id = '00000000-0000-0000-0000-000000000000' AND stream_id <> $8)
  AND EXISTS (SELECT FROM unnest(spans) r WHERE r && int8range($6, $7)) LIMIT 1`

// checkPositions is metacol.CheckPositions for a table that needs it. It follows the rows: one that conflicts with
// a concurrent commit has waited for that, so its coverage is visible now.
func (w *writer) checkPositions(ctx context.Context) error {
	t := w.table
	if !w.load.sink.opts.policy().NeedsUniquePositions() {
		return nil
	}
	var partitions []record.Partition
	var queries []statement
	for p, set := range w.load.spans {
		within := bounds(set.Spans())
		partitions, queries = append(partitions, p), append(queries, sql("SELECT 1 FROM "+t.coverage.sql()+takenSQL,
			t.name.table, p.Topic, number(p), topicID(p), generation(p), offset(within.From), offset(within.To), t.stream))
	}
	results, err := w.batch(ctx, queries...)
	if err != nil {
		return err
	}
	return metacol.CheckPositions(w.load.spans, func(p record.Partition, _ record.Span) (bool, error) {
		return len(results[slices.Index(partitions, p)].Rows) > 0, nil
	})
}
