package parquet

import "testing"

func TestTheFirstFileOfVolatileRowsStays(t *testing.T) {
	for _, volatile := range []bool{false, true} {
		l := &dayLake{Sink: newSink(t, openFaulty(t, "file://"+t.TempDir()), Options{Volatile: volatile}), t: t}
		noError(t, l.Open(t.Context()))
		noError(t, l.write(onDays(0, "1 1")))
		for _, again := range []string{" 1 ", "111"} {
			if err := l.write(onDays(0, again)); volatile {
				noError(t, err)
			} else {
				expectBlocked(t, err, "already exists with different content")
			}
		}
		files, _, err := l.Files(t.Context(), partition)
		noError(t, err)
		offsets, err := l.readOffsets(t.Context(), partition, files[0])
		noError(t, err)
		same(t, "offsets", offsets, "[0 2]")
	}
}
