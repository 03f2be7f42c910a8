package files

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

const bucketLatency = 100 * time.Millisecond

// startOnBucket starts a source that reads the prefix "in" of a bucket with latency. Its responses have no version.
func (f *fixture) startOnBucket(b *storetest.FaultBucket) {
	f.config.From, f.config.Settle = "mem://distant/in", 0
	deps := f.services.Deps()
	origin := newOrigin(&f.config, folder.InBucket(&storetest.Distant{Bucket: b, Latency: bucketLatency}, "in"), deps)
	f.reader = sourcetest.Read(f.T, driver.New(origin, driver.Options{Traits: traits, ID: originID, Leased: true}, deps), f.gate)
	f.seen = map[sources.Partition]int{}
}

// smallObjects stores objects of one row, and returns their records.
func smallObjects(b *storetest.FaultBucket, n int) (records []string) {
	for i := range n {
		name := fmt.Sprintf("%04d.ndjson", i)
		text, row := numbered(name, 1, 1)
		b.Put("in/"+name, []byte(text))
		records = append(records, row...)
	}
	return records
}

func TestSmallObjectsAreFetchedAheadAndDeliveredInOrder(t *testing.T) {
	inBubble(t, func(f *fixture) {
		const objects = expectedParts + 100
		b := storetest.NewFaultBucket()
		want := smallObjects(b, objects)
		f.config.SampleTypes = true
		f.startOnBucket(b)
		f.expect(objects*2*bucketLatency/20, want...)
		if reads := b.Calls("read"); reads > objects+sampleRemoteFiles+1 {
			f.Errorf("%d reads of %d objects", reads, objects)
		}
	})
}

func TestAFailedPrefetchDelaysOnlyItsOwnAndLaterFiles(t *testing.T) {
	inBubble(t, func(f *fixture) {
		b := storetest.NewFaultBucket()
		want := smallObjects(b, 20)
		b.Fault(func(c storetest.Call) storetest.Fault {
			if c.Op == "read" && strings.Contains(c.Key, "0010") {
				return storetest.Deny
			}
			return storetest.None
		})
		f.startOnBucket(b)
		f.expectTrouble("", "0010.ndjson", want[:10]...)
		b.Fault(nil)
		f.expect(10*settled, want[10:]...)
	})
}
