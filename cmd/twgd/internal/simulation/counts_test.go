package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// requestCounts counts the requests to the store and the catalog, and the commits of rows. It is safe for concurrent use.
type requestCounts struct {
	mu      sync.Mutex
	current tally
	// committers has the process that has last tried to commit to a table, by the table's folder.
	committers map[string]string
}

// tally has the counts of one period.
type tally struct {
	requests  map[sentRequest]int
	commits   map[string]int // by the folder of the table; compactions are not counted
	conflicts int            // commits that have lost to another one
}

type sentRequest struct {
	process string
	request
}

func newRequestCounts() *requestCounts {
	c := &requestCounts{committers: map[string]string{}}
	c.take()
	return c
}

func (c *requestCounts) add(process string, r request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current.requests[sentRequest{process, r}]++
	if r.commits() {
		folder, _, _ := strings.Cut(r.key, "_delta_log/")
		c.committers[folder] = process
	}
}

func (c *requestCounts) lastCommitter(folder string) (process string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.committers[folder]
}

func (c *requestCounts) addCommit(folder string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current.commits[folder]++
}

func (c *requestCounts) addConflict() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current.conflicts++
}

// take returns the counts since the last call.
func (c *requestCounts) take() tally {
	c.mu.Lock()
	defer c.mu.Unlock()
	past := c.current
	c.current = tally{requests: map[sentRequest]int{}, commits: map[string]int{}}
	return past
}

// count returns the number of a process's requests for keys with a prefix.
func (t tally) count(process, prefix string) (sum int) {
	for r, n := range t.requests {
		if r.process == process && strings.HasPrefix(r.key, prefix) {
			sum += n
		}
	}
	return sum
}

// toCatalog returns the number of all requests to the catalog.
func (t tally) toCatalog() (sum int) {
	for r, n := range t.requests {
		if strings.HasPrefix(r.op, catalogOp) {
			sum += n
		}
	}
	return sum
}

// perMinute describes a process's requests by their operation and their top folder.
func (t tally) perMinute(process string, minutes float64) string {
	groups := map[string]int{}
	for r, n := range t.requests {
		if r.process == process {
			folder, _, _ := strings.Cut(r.key, "/")
			groups[r.op+" "+folder+"/"] += n
		}
	}
	var parts []string
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		parts = append(parts, fmt.Sprintf("%s %.1f", group, float64(groups[group])/minutes))
	}
	return fmt.Sprintf("%.1f requests a minute (%s)", float64(t.count(process, ""))/minutes, strings.Join(parts, ", "))
}
