package simulation

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// journal is a file whose entries begin with the virtual time. It is safe for concurrent use.
type journal struct {
	mu  sync.Mutex
	out *bufio.Writer
}

func newJournal(path string) *journal {
	return &journal{out: bufio.NewWriterSize(must(os.Create(path)), 64<<10)}
}

// stamp formats a virtual time. The clock of a bubble starts on the first day of a month.
func stamp(t time.Time) string { return t.UTC().Format("day 2 15:04:05.000") }

// Write adds an entry, and indents its further lines.
func (j *journal) Write(entry []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	_, err := fmt.Fprintln(j.out, stamp(time.Now()), strings.ReplaceAll(strings.TrimSpace(string(entry)), "\n", "\n\t"))
	return len(entry), err
}

func (j *journal) flush() {
	j.mu.Lock()
	defer j.mu.Unlock()
	check(j.out.Flush())
}
