package snapshots

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/apache/iceberg-go"
)

// namedStore only tells tables apart.
type namedStore struct {
	Store
	name string
}

func TestForgottenFilesDoNotDisplaceOthersFromTheCache(t *testing.T) {
	var c Cache
	table := namedStore{name: "orders"}
	c.putList(table, "kept", make([]iceberg.ManifestFile, 100))
	for n := range cacheLimit / 100 {
		list, manifest := fmt.Sprint("list", n), fmt.Sprint("manifest", n)
		c.putList(table, list, make([]iceberg.ManifestFile, 100))
		c.putManifest(table, manifestKey{location: manifest}, make([]Entry, 100))
		c.Forget(table, []string{list, manifest})
	}
	if files := c.tables[table]; files.lists["kept"] == nil || len(files.lists) != 1 || len(files.entries) != 0 {
		t.Errorf("the cache has %d lists and %d manifests, want only the list that was kept", len(files.lists), len(files.entries))
	}
}

func TestTheCacheDropsOnlyTheFilesOfIdleTables(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Cache{Idle: time.Minute}
		busy, idle := namedStore{name: "busy"}, namedStore{name: "idle"}
		c.putList(busy, "old", make([]iceberg.ManifestFile, 10))
		c.putList(idle, "last", make([]iceberg.ManifestFile, 10))
		for range 10 {
			time.Sleep(10 * time.Second)
			c.list(busy, "new")
		}
		if _, cached := c.list(busy, "old"); !cached || c.tables[idle] != nil || c.size != 11 {
			t.Errorf("the busy table's old list is cached: %v; the idle table has %v; the size is %d", cached, c.tables[idle], c.size)
		}
	})
}
