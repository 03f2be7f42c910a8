package txlog

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/scratch"
	"github.com/stream-arrow/twgd/sinks/internal/packed"
)

// parked is a State that is in a temporary file, or compressed in memory.
type parked struct {
	head   State    // without the parts that appendState encodes
	file   *os.File // nil if these are in packed
	size   int      // of file
	packed packed.Bytes
	since  time.Time
	shed   bool // only the version is left
}

// These estimate the memory of an action in a State: without its statistics, and with them.
const (
	tombstoneMemory = 350
	fileMemory      = 1000
)

// Memory estimates the bytes that Park would free.
func (l *Log) Memory() int64 {
	if l.State == nil {
		return 0
	}
	return int64(len(l.State.Files))*fileMemory + int64(len(l.State.removed.recent))*tombstoneMemory
}

// Park moves the state to a temporary file in dir, from which Update restores it. That is much cheaper than reading
// the log again. State is nil meanwhile. After an error, the state stays in memory.
func (l *Log) Park(dir string) error {
	if l.State == nil {
		return nil
	}
	file, err := scratch.File(dir)
	if err != nil {
		return err
	}
	data := appendState(nil, l.State)
	if _, err := file.Write(data); err != nil {
		return errors.Join(scratch.Explain(dir, err), file.Close())
	}
	l.park(parked{file: file, size: len(data)})
	return nil
}

// Pack is like Park, but compresses the state in memory, so that a small one needs no open file.
func (l *Log) Pack() {
	if l.State != nil {
		l.park(parked{packed: packed.Compress(appendState(nil, l.State))})
	}
}

func (l *Log) park(p parked) {
	p.since = time.Now()
	p.head = *l.State
	if p.head.Metadata != nil {
		metadata := *p.head.Metadata // other states share the original
		metadata.Schema = ""
		p.head.Metadata = &metadata
	}
	p.head.Txns = nil
	p.head.Times = nil
	p.head.Files = nil
	p.head.removed.recent = nil
	l.parked = &p
	l.State = nil
}

// Shed frees a state that has been parked for some time, except for what ParkedIsCurrent needs. The next Update reads
// the log again.
func (l *Log) Shed(after time.Duration) {
	p := l.parked
	if p == nil || p.shed || time.Since(p.since) < after {
		return
	}
	l.Close()
	l.parked = &parked{head: State{Version: p.head.Version}, shed: true}
}

func (p *parked) read() ([]byte, error) {
	if p.file == nil {
		return p.packed.Expand()
	}
	data := make([]byte, p.size)
	_, err := p.file.ReadAt(data, 0)
	return data, err
}

// Unpark restores a parked state. If it was shed or its file cannot be read, State stays nil, and the next Update reads
// the log again.
func (l *Log) Unpark() {
	p := l.parked
	if p == nil {
		return
	}
	defer l.Close()
	if p.shed {
		return
	}
	data, err := p.read()
	if err == nil && readState(data, &p.head) == nil {
		l.State = &p.head
	}
}

// ParkedIsCurrent reports whether the state is parked and still that of the table's latest version.
func (l *Log) ParkedIsCurrent(ctx context.Context) (bool, error) {
	if l.parked == nil {
		return false, nil
	}
	version := l.parked.head.Version
	same, err := l.hasEntry(ctx, version)
	if !same || err != nil {
		return false, err
	}
	_, err = l.ReadRange(ctx, entryKey(version+1), 0, 1)
	if errors.Is(err, objstore.ErrNotFound) {
		return true, nil
	}
	return false, err
}

// Close discards a parked state.
func (l *Log) Close() {
	if l.parked != nil && l.parked.file != nil {
		_ = l.parked.file.Close() // nothing reads it again
	}
	l.parked = nil
}
