package tablesink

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

// idle lets the encoder's caches age, while another table uses them.
func idle(t *testing.T, e *Encoder) {
	for range 2 {
		time.Sleep(recent.Period)
		addBatch(t, loadOf(e, mapping.Of(nil)), 0)
	}
}

func loadOf(e *Encoder, columns *mapping.Table) *Load {
	table := &newTable{columns: columns}
	return e.Begin(func(string) Table { return table }, false)
}

func addBatch(t *testing.T, l *Load, partition int32) {
	t.Helper()
	if err := l.Add(scatteredBatch(partition)); err != nil {
		t.Fatal(err)
	}
}

func TestEncoderReleasesTheColumnsOfAnIdleTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewEncoder(Options{Typed: true, Alters: true})
		columns := mapping.Of(nil)
		e.converters.Get("orders", &column.Shape{}, columns, true)
		if _, err := e.Layout(columns, &column.Shape{}); err != nil {
			t.Fatal(err)
		}
		released := weak.Make(columns)
		idle(t, e)
		runtime.GC()
		if released.Value() != nil {
			t.Error("the encoder still refers to the columns")
		}
		runtime.KeepAlive(e)
	})
}

func TestOpenLoadKeepsItsConverterWhileItIsIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := NewEncoder(Options{Typed: true, Alters: true})
		l := loadOf(e, mapping.Of(nil))
		addBatch(t, l, 0)
		idle(t, e)
		addBatch(t, l, 1)
		if len(l.conversions.used) != 1 || len(l.files) != 1 {
			t.Errorf("the load has %d converters and %d files, want one of each", len(l.conversions.used), len(l.files))
		}
	})
}
