package filesink

import (
	"context"
	"errors"
	"fmt"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
)

// Footer is the description of a file in its footer.
type Footer struct {
	Stream    string
	Partition record.Partition
	Span      record.Span
	Rows      int64 // the sum over its row groups
	Erased    int64 // rows that were removed after the file was written
	Mask      int64 // the id of the ability.Mask that the rebuild of the file has applied, or 0
}

// unstated is Footer.Erased of a file without a footer. Such a Footer has only Span and Rows.
const unstated = -1

// standsFor reports whether the file is the one that a writer has in mind. The writer may have read
// its rows from raw before or after some of them were erased.
func (f Footer) standsFor(want Footer) bool {
	lacks := want.Rows - f.Rows
	if f.Erased == unstated {
		return lacks >= 0
	}
	if lacks < 0 || lacks > f.Erased {
		return false
	}
	f.Rows, f.Erased = want.Rows, want.Erased
	f.Mask = want.Mask
	return f == want
}

func (f Footer) String() string {
	if f.Erased == unstated {
		return fmt.Sprintf("%v, %d rows", f.Span, f.Rows)
	}
	return fmt.Sprintf("stream %s, cluster %s, topic id %x, %v %v, %d rows", f.Stream, f.Partition.Cluster, f.Partition.TopicID, f.Partition, f.Span, f.Rows)
}

// memoryPerByte estimates what reading a file takes, for each byte of it. A row may be little more than the
// incompressible half of its id, and takes about 100 bytes once its offset and id are decoded.
const memoryPerByte = 12

// open opens any file of the format, once there is memory for it.
func (s *Sink) open(ctx context.Context, e Entry) (File, error) {
	if err := guard.Claim(ctx, memoryPerByte*e.Size); err != nil {
		return nil, err
	}
	return s.format.Open(ctx, e)
}

// ownFile is a file that the sink wrote.
type ownFile struct {
	File
	footer Footer
	read   []int64 // the offsets, if openFile has read them
}

// openFile reads the footer of e, or derives one from its rows. If the file is damaged, the error is Blocked.
func (s *Sink) openFile(ctx context.Context, e Entry) (*ownFile, error) {
	f, err := s.open(ctx, e)
	if err != nil {
		return nil, err
	}
	footer, err := f.Footer()
	if err != nil {
		return nil, err
	}
	r := &ownFile{File: f}
	if footer != nil {
		r.footer = *footer
		return r, nil
	}
	if r.read, err = r.offsets(); err != nil {
		return nil, err
	}
	r.footer = Footer{Span: e.Span, Rows: int64(len(r.read)), Erased: unstated}
	if within(r.read, e.Span) != r.footer.Rows {
		return nil, ability.CorruptFile(e.Key, errors.New("it has offsets outside the range in its name"))
	}
	return r, nil
}

// offsets returns the offset of each row.
func (r *ownFile) offsets() (out []int64, err error) {
	if r.read != nil {
		return r.read, nil
	}
	err = r.Groups(func(g Group) error {
		rows, err := rowsOf(g, nil)
		out = appendOffsets(out, rows)
		return err
	})
	return out, err
}
