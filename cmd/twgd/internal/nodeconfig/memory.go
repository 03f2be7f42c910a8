package nodeconfig

import (
	"fmt"
	"runtime"
	"slices"

	"github.com/stream-arrow/twgd/dedupset"
	"github.com/stream-arrow/twgd/internal/process/flow"
)

// fileReaders are the kinds of sources that read Parquet or Arrow files.
var fileReaders = []string{"files", "iceberg", "delta_sharing"}

// Demand returns the memory that the configured budgets, queues and dedup sets need.
func (c *Config) Demand() flow.Demand {
	d := flow.Demand{Streams: len(c.Streams), Dedup: c.dedupMemory(), Cores: runtime.GOMAXPROCS(0)}
	for i := range c.Streams {
		s := &c.Streams[i]
		d.Bucket = d.Bucket || s.Raw.To.IsBucket() && !s.Sole()
		d.ReadsFiles = d.ReadsFiles || slices.Contains(fileReaders, s.Source.Kind)
		if c.Node.Mode != ModeRecovery {
			d.Budgets += int64(s.Budget)
			d.UnsetBudgets += c.ifUnset(int64(s.Budget), fmt.Sprintf("streams[%d].budget", i))
		}
		if len(s.Sinks) > 0 {
			d.Quarantines += int64(s.Quarantine.Budget)
		}
		if len(s.Sinks) > 0 && s.Quarantine.Options != nil { // the topic has a queue of its own
			d.Quarantines += int64(s.Quarantine.Budget)
		}
		for j := range s.Sinks {
			d.Sinks++
			d.Queues += int64(s.Sinks[j].Queue)
			d.UnsetQueues += c.ifUnset(int64(s.Sinks[j].Queue), fmt.Sprintf("streams[%d].sinks[%d].queue", i, j))
		}
	}
	return d
}

// ifUnset returns size, or 0 if the files set the key at path, or if the configuration is not from files.
func (c *Config) ifUnset(size int64, path string) int64 {
	if c.file == nil || c.Given(path) {
		return 0
	}
	return size
}

// dedupMemory returns the memory that the dedup sets of this configuration may use on a node with a
// replica. It is outside of the Go heap.
func (c *Config) dedupMemory() (bytes int64) {
	for i := range c.Streams {
		if d := &c.Streams[i].Dedup; d.Active() && c.Cluster.Size > 0 {
			bytes += dedupset.Memory(int64(d.MaxEntries))
		}
	}
	return bytes
}
