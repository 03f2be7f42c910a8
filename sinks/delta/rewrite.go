package delta

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/tablesink"
)

// Rewrite implements sinks.TableRewriter.
func (s *Sink) Rewrite() (sinks.Writer, error) { return s.Replace() }

// Replace implements sinks.BulkRewriter.
func (s *Sink) Replace() (sinks.Replacement, error) {
	if s.KeepsLatest() {
		return s.newUpserts(true), nil
	}
	l := s.newLoad()
	return &rewrite{l, tablesink.NewReplacement(l.Load)}, nil
}

// rewrite is a load that takes the place of stored rows. For each table, one log entry adds its files and
// replaces those with the old rows by copies without them.
type rewrite struct {
	*load
	*tablesink.Replacement
}

// Add implements sinks.Writer.
func (r *rewrite) Add(b *sinks.Batch) error {
	r.of(r.PartFor(b.Partition))
	return r.Replacement.Add(b)
}

// Commit implements sinks.Writer.
func (r *rewrite) Commit(ctx context.Context, report sinks.Report) (sinks.Receipt, error) {
	return r.CommitWith(ctx, report, r.committer(r.next))
}

// next looks for the old rows in each version that it is given, so no concurrent commit can leave one behind.
func (r *rewrite) next(ctx context.Context, l *tableLoad, v *view) (*change, error) {
	if l.upload.done() {
		return nil, nil
	}
	if err := l.checkCovered(v); err != nil {
		return nil, err
	}
	if c, err := l.prepare(v); c != nil || err != nil {
		return c, err
	}
	s := v.scan()
	old, err := r.OldRows(ctx, s.Scan, l.Part)
	if err == nil && len(old) > 0 {
		err = v.checkDelete()
	}
	if err != nil || len(old)+len(l.Files) == 0 {
		return nil, err
	}
	c, purpose := &change{operation: "MERGE"}, sha256.New()
	for _, m := range old {
		c.remove = append(c.remove, s.adds[m.File])
		fmt.Fprint(purpose, s.adds[m.File].Path, tablesink.Digest(m.Drop))
	}
	err = l.store(v, string(purpose.Sum(nil)), func(u *upload) error {
		if err := l.addRows(ctx, u, l.Rows); err != nil {
			return err
		}
		return s.addRemainders(ctx, u, old)
	})
	c.upload = l.upload
	return c, err
}

// checkCovered refuses to rewrite rows that the lane has yet to write, since it would duplicate them.
func (l *tableLoad) checkCovered(v *view) error {
	if txns, err := v.offsets.advance(l.writer, l.Spans); len(txns) > 0 || err != nil {
		return blocked("it was restored or replaced during the rebuild; let the sink catch up, and rebuild again")
	}
	return nil
}

// addRemainders uploads copies of files without their matching rows.
func (s *scan) addRemainders(ctx context.Context, u *upload, matches []tablesink.Match) error {
	for _, m := range matches {
		if int64(len(m.Drop)) == s.Files[m.File].Rows {
			continue
		}
		if err := u.addCopy(ctx, s.adds[m.File:m.File+1], [][]int64{m.Drop}); err != nil {
			return err
		}
	}
	return nil
}

// DropStatement implements lakehouse.Table.
func (t *table) DropStatement(name string) string {
	quote := func(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }
	return fmt.Sprintf("ALTER TABLE delta.%[1]s SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name'); ALTER TABLE delta.%[1]s DROP COLUMN %s", quote(t.name), quote(name))
}
