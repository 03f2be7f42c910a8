package parquet

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/client/glue"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
)

// catalog keeps a Glue table for the folder of each topic. A commit updates the table before it stores
// a file, so a crash cannot leave rows that the table does not show.
type catalog struct {
	*glue.Catalog
	root string // the sink's location without parameters, ending in a slash

	mu     sync.Mutex
	tables map[string]*catalogTable // by folder
}

// catalogTable is what the catalog is known to have, so that most commits need no request.
type catalogTable struct {
	busy    chan struct{} // a lock for which a commit can stop waiting
	stored  glue.Stored
	layouts map[*layout]bool
	periods map[filesink.Period]bool
	scanned bool // periods includes the folders that existed before
}

// useGlue makes the sink register its files. to is the location of its bucket.
func (s *Sink) useGlue(c glue.Config, to *url.URL) {
	c.AWS.Region = cmp.Or(c.AWS.Region, to.Query().Get("region"))
	s.catalog = &catalog{Catalog: glue.New(c, s.options.Log), root: to.Scheme + "://" + path.Join(to.Host, to.Path) + "/", tables: map[string]*catalogTable{}}
}

var _ sinks.AccessChecker = (*Sink)(nil)

// CheckAccess implements sinks.AccessChecker. Open does not use the catalog, so that audit and forget
// work without it.
func (s *Sink) CheckAccess(ctx context.Context) error {
	if s.catalog == nil {
		return nil
	}
	return s.catalog.Check(ctx)
}

func (c *catalog) table(folder string) *catalogTable {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tables[folder] == nil {
		c.tables[folder] = &catalogTable{busy: make(chan struct{}, 1), layouts: map[*layout]bool{}, periods: map[filesink.Period]bool{}}
	}
	return c.tables[folder]
}

// register makes the table of p's topic show files with this layout in these periods.
func (s *Sink) register(ctx context.Context, p record.Partition, l *layout, periods []filesink.Period) error {
	if s.catalog == nil {
		return nil
	}
	folder := s.lake.TopicFolder(p)
	t := s.catalog.table(folder)
	select {
	case t.busy <- struct{}{}:
		defer func() { <-t.busy }()
	case <-ctx.Done():
		return filesink.Classify("wait for the Glue catalog", context.Cause(ctx))
	}
	err := s.syncColumns(ctx, t, p, l)
	if err == nil && s.by != 0 {
		err = s.syncPeriods(ctx, t, folder, periods)
	}
	if err != nil { // the table may have been changed
		clear(t.layouts)
	}
	return err
}

func (s *Sink) syncColumns(ctx context.Context, t *catalogTable, p record.Partition, l *layout) error {
	if t.layouts[l] {
		return nil
	}
	c := s.catalog
	want, leftOut := s.glueTable(p, l)
	stored, err := c.Sync(ctx, want)
	if err != nil {
		return err
	}
	if len(leftOut) > 0 {
		s.options.Log.Warn("Glue cannot express the name or type of some fields; they are only in the files", "table", want.Name, "fields", leftOut)
	}
	if !stored.Same(t.stored) {
		t.periods, t.scanned = map[filesink.Period]bool{}, false
	}
	if len(t.layouts) >= filesink.ManyShapes {
		clear(t.layouts)
	}
	t.stored, t.layouts[l] = stored, true
	return nil
}

// syncPeriods registers periods. The first time it adds those of all existing folders, since the table
// may be newer than the files.
func (s *Sink) syncPeriods(ctx context.Context, t *catalogTable, folder string, periods []filesink.Period) error {
	if !t.scanned {
		existing, err := s.storedPeriods(ctx, folder, "", len(s.by.Keys()))
		if err != nil {
			return err
		}
		periods = append(existing, periods...)
	}
	periods = slices.Compact(slices.DeleteFunc(slices.Sorted(slices.Values(periods)), func(at filesink.Period) bool { return t.periods[at] }))
	for batch := range slices.Chunk(periods, glue.MaxPartitions) {
		partitions := make([]glue.Partition, len(batch))
		for i, at := range batch {
			partitions[i] = glue.Partition{Values: s.by.Values(at), Location: s.catalog.root + folder + s.by.Folder(at)}
		}
		if err := s.catalog.AddPartitions(ctx, t.stored, partitions); err != nil {
			return err
		}
		for _, at := range batch {
			t.periods[at] = true
		}
	}
	t.scanned = true
	return nil
}

// storedPeriods returns the periods whose folders are depth levels below a folder within that of a topic.
func (s *Sink) storedPeriods(ctx context.Context, topic, below string, depth int) (out []filesink.Period, err error) {
	if depth == 0 {
		if at, ok := s.by.ParseFolder(below); ok {
			out = append(out, at)
		}
		return out, nil
	}
	dirs, err := s.options.Bucket.Dirs(ctx, topic+below)
	if err != nil {
		return nil, filesink.Classify("list "+topic+below, err)
	}
	for _, dir := range dirs {
		more, err := s.storedPeriods(ctx, topic, below+dir+"/", depth-1)
		if err != nil {
			return nil, err
		}
		out = append(out, more...)
	}
	return out, nil
}

// glueTable describes the files of p's topic that have a layout, and names the fields that Glue cannot express.
// Without a layout, the table has no columns.
func (s *Sink) glueTable(p record.Partition, l *layout) (_ *glue.Table, leftOut []string) {
	c := s.catalog
	t := &glue.Table{Name: c.TableName(s.options.Stream, p.Topic, p.ShortTopicID()), Location: c.root + s.lake.TopicFolder(p), Keys: s.by.Keys()}
	if l != nil {
		t.Columns, leftOut = glue.ColumnsOf(l.Schema())
	}
	return t, leftOut
}

// ColumnTypes implements sinks.Typer. Glue ignores the case of a column's name.
func (s *Sink) ColumnTypes(ctx context.Context, topic string, fields []string) ([]column.Type, error) {
	if s.catalog == nil || !s.catalog.UseTypes {
		return nil, nil
	}
	columns, err := s.catalog.Columns(ctx, s.catalog.TableName(s.options.Stream, topic, ""))
	if errors.Is(err, glue.ErrNoTable) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	types := make([]column.Type, len(fields))
	for i, name := range fields {
		at := slices.IndexFunc(columns, func(c glue.Field) bool { return strings.EqualFold(c.Name, name) })
		if at >= 0 && !columns[at].Type.HasBinary() { // only a declaration says that a text is base64
			types[i] = columns[at].Type.ValueType()
		}
	}
	return types, nil
}

// Retype implements filesink.Catalog.
func (f format) Retype(ctx context.Context, g ability.Goal, dry bool) (changes []string, _ error) {
	s := f.sink
	for _, p := range record.Topics(g.Partitions) {
		if s.catalog == nil || len(g.Retyped) == 0 || g.Columns[p.Topic] == nil {
			continue
		}
		l, err := s.lake.LayoutFor(g.Columns[p.Topic])
		if err != nil {
			return nil, err
		}
		want, _ := s.glueTable(p, l.(*layout))
		more, err := s.catalog.Retype(ctx, want, g.Retyped, dry)
		if err != nil {
			return nil, err
		}
		changes = append(changes, more...)
	}
	return changes, nil
}
