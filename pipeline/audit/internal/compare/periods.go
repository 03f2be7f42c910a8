package compare

import "github.com/stream-arrow/twgd/internal/datum"

// periods compares each column that holds a period with the row's date or time, which is in turn compared with the record.
func (p *pair) periods() {
	for _, period := range p.row.Layout.Periods {
		var source datum.Value // a file can be older than the column
		if i, ok := p.index[period.Of]; ok {
			source = p.row.Values[i]
		}
		want, ok := period.TextFor(source)
		switch {
		case !ok || period.Of == "":
			p.result.Add(NoTime, period.Name, p.record.Offset)
		case want != period.Text:
			p.report(Differs, period.Name, &mismatch{want: textOrNull(want), got: textOrNull(period.Text)})
		}
	}
}

func textOrNull(text string) datum.Value {
	if text == "" {
		return datum.Value{}
	}
	return datum.OfText(text)
}
