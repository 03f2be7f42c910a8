package convert

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stream-arrow/twgd/internal/process/recent"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks/internal/mapping"
)

func TestCacheDropsAnIdleConverterButRemembersHowItsPlanHasGrown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var cache Cache
		hasExtra := func(topic, field string) bool {
			shape := &column.Shape{Fields: []column.Field{{ID: 1, Name: field, Type: column.Type{Kind: column.Text}}}}
			return cache.Get(topic, shape, mapping.Of(nil), true).Shape().Index(column.Extra) >= 0
		}
		table := mapping.Of(nil)
		cache.Get("quiet", &column.Shape{Fields: []column.Field{{ID: 1, Name: "a", Type: column.Type{Kind: column.Text}}}}, table, true).grow(nil, true)
		released := weak.Make(table)
		for range 2 {
			time.Sleep(recent.Period)
			hasExtra("busy", "b")
		}
		runtime.GC()
		if released.Value() != nil {
			t.Error("the cache still refers to the columns of the idle table")
		}
		if !hasExtra("quiet", "a") {
			t.Error("the new converter has not grown as the earlier one had")
		}
		if hasExtra("quiet", "b") || hasExtra("busy", "a") {
			t.Error("the converter of another shape or topic has grown")
		}
	})
}
