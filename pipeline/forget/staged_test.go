package forget

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore/storetest"
)

func TestOnlyTheMarkersOfStagedTablesStay(t *testing.T) {
	const dir = "s/_rebuild/staged/lake/table/tag/"
	bucket := storetest.NewFaultBucket()
	for key, body := range map[string]string{dir + "metadata.json": "a bound", dir + "seeded": ""} {
		if err := bucket.Create(t.Context(), key, []byte(body)); err != nil {
			t.Fatal(err)
		}
	}
	if err := deleteStaged(t.Context(), bucket, "s"); err != nil {
		t.Fatal(err)
	}
	if left, err := bucket.List(t.Context(), "", "", 0); err != nil || len(left) != 1 || left[0].Key != dir+"seeded" {
		t.Errorf("got %v, %v", left, err)
	}
}
