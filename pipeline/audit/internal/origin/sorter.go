package origin

import (
	"bufio"
	"bytes"
	"container/heap"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// scratch is a temporary file that is written once, from its start.
type scratch struct {
	file   *os.File
	writer *bufio.Writer
	size   int64
}

func newScratch() (*scratch, error) {
	file, err := os.CreateTemp("", "twgd-audit-*")
	if err != nil {
		return nil, scratchError(err)
	}
	if err := os.Remove(file.Name()); err != nil { // so that a killed audit leaves nothing
		return nil, errors.Join(scratchError(err), file.Close())
	}
	return &scratch{file: file, writer: bufio.NewWriterSize(file, 256<<10)}, nil
}

func scratchError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("temporary file: %w; set TMPDIR to a writable directory with more room", err)
}

func (s *scratch) write(b []byte) error {
	n, err := s.writer.Write(b)
	s.size += int64(n)
	return scratchError(err)
}

func (s *scratch) flush() error { return scratchError(s.writer.Flush()) }

func (s *scratch) close() error { return s.file.Close() }

// entry is what a sorter sorts, by its bytes.
type entry [32]byte

func compareEntries(a, b entry) int { return bytes.Compare(a[:], b[:]) }

const (
	runEntries  = 1 << 20  // sorted in memory at once
	mergeMemory = 16 << 20 // read buffers of all runs together
)

// sorter is an external merge sort.
type sorter struct {
	file   *scratch
	limit  int // entries of a run
	buffer []entry
	ends   []int64 // of the runs in file
}

func (s *sorter) add(e entry) error {
	if s.buffer = append(s.buffer, e); len(s.buffer) < s.limit {
		return nil
	}
	return s.spill()
}

func (s *sorter) spill() error {
	slices.SortFunc(s.buffer, compareEntries)
	for i := range s.buffer {
		if err := s.file.write(s.buffer[i][:]); err != nil {
			return err
		}
	}
	s.buffer, s.ends = s.buffer[:0], append(s.ends, s.file.size)
	return nil
}

// each calls f with all entries in order. Nothing may be added afterwards.
func (s *sorter) each(f func(entry) error) error {
	if err := errors.Join(s.spill(), s.file.flush()); err != nil {
		return err
	}
	s.buffer = nil
	var all runs
	var start int64
	for _, end := range s.ends {
		r := &run{reader: bufio.NewReaderSize(io.NewSectionReader(s.file.file, start, end-start), min(mergeMemory/len(s.ends), 256<<10))}
		if more, err := r.advance(); err != nil {
			return err
		} else if more {
			heap.Push(&all, r)
		}
		start = end
	}
	for len(all) > 0 {
		if err := f(all[0].head); err != nil {
			return err
		}
		if more, err := all[0].advance(); err != nil {
			return err
		} else if more {
			heap.Fix(&all, 0)
		} else {
			heap.Pop(&all)
		}
	}
	return nil
}

// run is a sorted sequence of entries.
type run struct {
	reader *bufio.Reader
	head   entry
}

func (r *run) advance() (more bool, err error) {
	if _, err = io.ReadFull(r.reader, r.head[:]); err == io.EOF {
		return false, nil
	}
	return err == nil, scratchError(err)
}

// runs implements heap.Interface.
type runs []*run

func (h runs) Len() int           { return len(h) }
func (h runs) Less(i, j int) bool { return compareEntries(h[i].head, h[j].head) < 0 }
func (h runs) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runs) Push(r any)        { *h = append(*h, r.(*run)) }
func (h *runs) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
