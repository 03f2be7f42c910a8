package postgres

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/table/topicname"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// topicPlaceholder in a table's name stands for the name of a topic.
const topicPlaceholder = topicname.Placeholder

func (n name) perTopic() bool { return strings.Contains(n.table, topicPlaceholder) }

// forTopic fills in the placeholder. The topic is never parsed, so its dots and quotes are part of the name.
func (n name) forTopic(topic string) (name, error) {
	n.table = strings.ReplaceAll(n.table, topicPlaceholder, topic)
	const remedy = "; shorten or change the name with rename_topic, exclude the topic from this stream, or give it a stream with a fixed table name"
	switch {
	case len(n.table) > maxName:
		return n, fmt.Errorf("table name %q has %d bytes, and PostgreSQL allows %d%s", n.table, len(n.table), maxName, remedy)
	case n.table == "" || !utf8.ValidString(n.table) || strings.IndexByte(n.table, 0) >= 0:
		return n, fmt.Errorf("%q is not a valid table name%s", n.table, remedy)
	case strings.HasPrefix(n.table, "_twg_"):
		return n, fmt.Errorf("table name %q is reserved for twgd%s", n.table, remedy)
	}
	return n, nil
}

// refuseOtherTopics returns an error if a topic's table holds a topic that this sink would write elsewhere,
// for example because of a sink with a fixed table or another prefix. Topics that rename_topic gives one name share it.
func (s *Sink) refuseOtherTopics(ctx context.Context, ss *session, t *table) error {
	rows, err := ss.query(ctx, "SELECT DISTINCT topic, stream, sink FROM "+t.coverage.sql()+" WHERE table_name = $1 AND topic <> $2 AND spans <> '{}'", t.name.table, s.topic)
	for _, r := range rows {
		if s.opts.rename.Apply(string(r[0])) != s.opts.rename.Apply(s.topic) {
			return s.blocks("table %s already holds topic %s, written by sink %s/%s; change the prefix or schema in table", t.name, r[0], r[1], r[2])
		}
	}
	return err
}

// topicTables is a sink with a table for each topic. Each table has a Sink of its own, and all share
// the connections and the coverage table.
type topicTables struct {
	repairer
	root *Sink // has the name with the placeholder, and never opens a table of rows

	mu      sync.Mutex
	byTopic map[string]*Sink
}

var (
	_ sinks.PerTopic      = (*topicTables)(nil)
	_ sinks.Linked        = (*topicTables)(nil)
	_ sinks.Selective     = (*topicTables)(nil)
	_ sinks.RowReader     = (*topicTables)(nil)
	_ sinks.AccessChecker = (*topicTables)(nil)
	_ sinks.TableRewriter = (*topicTables)(nil)
)

func newTopicTables(root *Sink) *topicTables {
	m := &topicTables{root: root, byTopic: map[string]*Sink{}}
	m.repairer = m.sink
	return m
}

func (m *topicTables) Traits() sinks.Traits { return m.root.Traits() }
func (m *topicTables) Connections() int64   { return m.root.Connections() }
func (m *topicTables) OmitsIDs() bool       { return m.root.OmitsIDs() }
func (m *topicTables) KeepsLatest() bool    { return m.root.KeepsLatest() }
func (m *topicTables) Close() error         { return m.root.Close() }

// CheckAccess checks the privileges for a new topic, and for the tables that were opened.
func (m *topicTables) CheckAccess(ctx context.Context) error {
	for _, s := range append(m.opened(), m.root) {
		if err := s.CheckAccess(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Open prepares the coverage table. A topic's table is opened when it is needed.
func (m *topicTables) Open(ctx context.Context) error {
	s := m.root
	t := &table{}
	err := s.openSession(ctx, func(ss *session) (err error) {
		if t.name, err = s.lockSchema(ctx, ss); err != nil {
			return err
		}
		t.coverage = name{t.name.schema, coverageTable}
		if t.stream, err = s.streamID(ctx); err != nil {
			return err
		}
		if err := s.ensureCoverage(ctx, ss, t); err != nil {
			return err
		}
		return ss.exec(ctx, "COMMIT")
	})
	if err != nil {
		return err
	}
	s.setTable(t)
	for _, one := range m.opened() {
		one.setStale()
	}
	return nil
}

// sink returns the sink of a topic without I/O. If the topic cannot have a table, its Open says why.
func (m *topicTables) sink(topic string) *Sink {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.byTopic[topic]
	if s == nil {
		s = &Sink{repairer: m.repairer, opts: m.root.opts, target: m.root.target, pool: m.root.pool, accepts: m.root.accepts, topic: topic}
		s.name, s.badName = s.opts.nameFor(m.root.name, topic)
		s.opts.source.topic = topic
		s.opts.Latest = s.opts.latestFor(topic)
		s.mu.stale = true
		m.byTopic[topic] = s
	}
	return s
}

// opened returns the sinks that have found their table, in the order of their topics.
func (m *topicTables) opened() (out []*Sink) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, topic := range slices.Sorted(maps.Keys(m.byTopic)) {
		if t := m.byTopic[topic].table(); t != nil && len(t.lacks) == 0 {
			out = append(out, m.byTopic[topic])
		}
	}
	return out
}

// ForTopic implements sinks.PerTopic.
func (m *topicTables) ForTopic(ctx context.Context, topic string) (sinks.Sink, error) {
	s := m.sink(topic)
	if !s.isStale() {
		return s, nil
	}
	return s, s.reopen(ctx, true)
}

// TableName implements ability.TableNamer.
func (m *topicTables) TableName(topic string) string { return m.root.opts.rename.Apply(topic) }

// existing returns nil if the sink has never written the topic's table.
func (m *topicTables) existing(ctx context.Context, topic string) (*Sink, error) {
	s := m.sink(topic)
	if s.badName != nil {
		return nil, nil
	}
	if _, err := m.ForTopic(ctx, topic); errors.Is(err, sinks.ErrNotCreated) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return s, nil
}

// Coverage also opens a table that has rows, so that its loss is noticed.
func (m *topicTables) Coverage(ctx context.Context, p record.Partition) (record.SpanSet, error) {
	set, err := m.root.Coverage(ctx, p)
	if err == nil && set.Len() > 0 && m.sink(p.Topic).table() == nil {
		_, err = m.existing(ctx, p.Topic)
	}
	return set, err
}

func (m *topicTables) Count(ctx context.Context, p record.Partition, spans []record.Span) ([]int64, error) {
	if m.KeepsLatest() {
		return nil, errNoCount
	}
	s, err := m.existing(ctx, p.Topic)
	if s == nil {
		return make([]int64, len(spans)), err
	}
	return s.Count(ctx, p, spans)
}

func (m *topicTables) ReadRows(ctx context.Context, p record.Partition, offsets record.SpanSet) iter.Seq2[sinks.StoredRow, error] {
	return func(yield func(sinks.StoredRow, error) bool) {
		if s, err := m.existing(ctx, p.Topic); err != nil {
			yield(sinks.StoredRow{}, err)
		} else if s != nil {
			s.ReadRows(ctx, p, offsets)(yield)
		}
	}
}

func (m *topicTables) Erase(ctx context.Context, p record.Partition, records []sinks.Erased) (sinks.EraseResult, error) {
	s, err := m.existing(ctx, p.Topic)
	if s == nil {
		return sinks.EraseResult{}, err
	}
	return s.Erase(ctx, p, records)
}

// TableID implements sinks.TableIdentifier.
func (m *topicTables) TableID(ctx context.Context, topic string) (string, error) {
	s, err := m.existing(ctx, topic)
	if s == nil {
		return "", err
	}
	return s.TableID(ctx, topic)
}

func (m *topicTables) Search(ctx context.Context, p record.Partition, q sinks.Query) (sinks.EraseResult, error) {
	s, err := m.existing(ctx, p.Topic)
	if s == nil {
		return sinks.EraseResult{}, err
	}
	return s.Search(ctx, p, q)
}

func (m *topicTables) LeftOut() (fields []string) {
	for _, s := range m.opened() {
		fields = append(fields, s.LeftOut()...)
	}
	slices.Sort(fields)
	return slices.Compact(fields)
}

// Plan returns the plan for a topic that has no table yet. ForTopic leads to that of an existing table.
func (m *topicTables) Plan(shape *column.Shape) ([]sinks.Place, error) {
	return m.root.planIn(nil, shape)
}

// WithRows searches the tables whose coverage was read. Record ids are unique across topics.
func (m *topicTables) WithRows(ctx context.Context, records []sinks.Erased) (all record.SpanSet, err error) {
	for _, s := range m.opened() {
		found, err := s.WithRows(ctx, records)
		if all.Union(found); err != nil {
			return all, err
		}
	}
	return all, nil
}

// PlanRetype and Retype change nothing: a column belongs to one topic, whose sink ForTopic returns.
func (m *topicTables) PlanRetype(column.Field) sinks.Alteration { return sinks.Alteration{} }

func (m *topicTables) Retype(context.Context, column.Field) (string, error) {
	return "", errors.New("postgres: a column can only be retyped in the table of one topic")
}

func (m *topicTables) Begin() (sinks.Writer, error)   { return m.begin(false) }
func (m *topicTables) Rewrite() (sinks.Writer, error) { return m.begin(true) }

func (m *topicTables) begin(rewrite bool) (sinks.Writer, error) {
	if m.root.table() == nil {
		return nil, m.root.notOpen()
	}
	return &topicLoads{tables: m, rewrite: rewrite, loads: map[string]*load{}}, nil
}
