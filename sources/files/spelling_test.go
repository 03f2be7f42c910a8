package files

import (
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

func TestHeaderTakesTheSpellingOfDeclaredColumns(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.Declare(map[string]string{"id": "bigint", "Größe": "text"})
		f.write("a.csv", "ID,größe\n1,10\n")
		f.start()
		f.expect(settled, `a.csv:2 {"ID":1,"größe":10}`)

		f.config.CSV.IgnoreCase = true
		f.start()
		f.append("a.csv", "2,20\n")
		f.expect(settled, `a.csv:3 {"id":2,"Größe":"20"}`)
		f.write("b.csv", "ID,id\n3,4\n")
		f.write("c.csv", "Id,Other\n5,6\n")
		f.expect(settled, `b.csv:2 {"ID":3,"id":4}`, `c.csv:2 {"id":5,"Other":6}`)
		f.expectReview()
		f.config.CSV.IgnoreCase = false
		f.expectReview()
	})
}

func TestFirstFileDecidesTheSpellingOfSampledColumns(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.SampleTypes = true
		f.config.CSV.IgnoreCase = true
		f.write("a.csv", "id,Code,t,T\n1,7,2,3\n")
		f.write("b.csv", "ID,CODE,T\n2,x,4\n")
		f.start()
		f.expect(settled, `a.csv:2 {"id":1,"Code":"7","t":2,"T":3}`, `b.csv:2 {"id":2,"Code":"x","T":4}`)
		f.start()
		f.write("c.csv", "Id,code,New\n3,8,1\n")
		f.write("d.csv", "iD,NEW\n4,2\n")
		f.expect(settled, `c.csv:2 {"id":3,"Code":"8","New":1}`, `d.csv:2 {"id":4,"New":2}`)
		f.expectReview()
	})
}

func TestDeclaredColumnsInAnotherCaseAreNamed(t *testing.T) {
	inBubble(t, func(f *fixture) {
		f.config.Declare(map[string]string{"id": "bigint", "day": "date", "both": "bigint", "absent": "text"})
		f.write("a.csv", "ID,both,BOTH\n1,2,3\n")
		f.write("b.ndjson", `{"Day":"2026-01-05"}`+"\n")
		source := f.source()
		f.reader = sourcetest.Read(f.T, source, f.gate)
		f.reader.For(settled)
		if tally, _ := source.(sources.Tallied).Tally(); !strings.Contains(tally.Unfilled, "(day, id)") {
			f.Errorf("the warning is %q", tally.Unfilled)
		}
	})
}
