package files

import (
	"strings"
	"testing"
)

const legacy = "id,v\n2,caf\xe9\n"

func TestASkippedFileIsReadOnceAfterTheOptionsAreCorrected(t *testing.T) {
	for name, content := range map[string]string{"a.csv": legacy, "a.csv.gz": gzipped(legacy)} {
		inBubble(t, func(f *fixture) {
			f.config.OnError = "skip"
			f.write(name, content)
			f.start()
			f.expectTrouble("The file is read again when it or the options are corrected", "")
			f.start()
			f.expect(settled)
			f.config.Encoding = "windows-1252"
			f.start()
			f.expect(settled, name+`:2 {"id":2,"v":"café"}`)
			f.config.Encoding = "iso-8859-1"
			f.start()
			f.expect(settled)
		})
	}
}

func TestASkippedFileThatHasGrownIsReadFromItsStart(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.OnError, f.config.MaxLine = "skip", 8
		f.write("a.ndjson", "1234567890\n")
		f.start()
		f.expectTrouble("raise max_line", "")
		f.append("a.ndjson", "2\n")
		f.expectTrouble("raise max_line", "")
		f.config.OnError, f.config.MaxLine, f.once = "stop", 100, true
		f.start()
		f.expect(settled, "a.ndjson:1 1234567890", "a.ndjson:2 2")
	})
}

func TestAFileThatWasSkippedAfterSomeRowsIsNotReadAgain(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.OnError, f.config.MaxLine = "skip", 8
		f.write("a.ndjson", "1\n1234567890\n")
		f.start()
		f.expectTrouble("save the skipped rows as a new file", "", "a.ndjson:1 1")
		f.config.MaxLine = 100
		f.start()
		f.expect(settled)
	})
}

func TestRepeatedRowsAreReportedOnlyIfRowsWereStored(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.OnError = "skip"
		f.write("a.csv", legacy)
		f.write("b.csv", legacy)
		f.write("c.csv", legacy)
		f.start()
		f.expectTrouble("skipped c.csv", "")
		f.stop()
		f.remove("a.csv")
		f.write("b.csv", "id,v\n3,x\n")
		f.write("d.csv", legacy)
		f.config.Encoding = "windows-1252"
		f.start()
		f.expect(settled, `c.csv:2 {"id":2,"v":"café"}`, `b.csv:2 {"id":3,"v":"x"}`, `d.csv:2 {"id":2,"v":"café"}`)
		f.stop()
		if log := f.log.String(); strings.Count(log, "twgd forget") != 1 || !strings.Contains(log, "file=d.csv copy_of=c.csv") {
			f.Errorf("logged %s", log)
		}
	})
}
