package mapping

import "testing"

func TestParseTerm(t *testing.T) {
	for text, want := range map[string]string{"a.b": "identity a.b", "days( at )": "day at", "bucket(16, id)": "bucket[16] id", "TRUNCATE(4,s)": "truncate[4] s",
		"": "", "bucket(id)": "", "bucket(0, id)": "", "day(1, at)": "", "week(at)": "", "bucket(16": "", "day()": ""} {
		got := ""
		if term, err := ParseTerm(text); err == nil {
			got = term.Transform.String() + " " + term.Column
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzParseTerm(f *testing.F) {
	f.Add("bucket(16, id)")
	f.Fuzz(func(t *testing.T, text string) {
		if term, err := ParseTerm(text); err == nil && (term.Column == "" || term.Transform == nil) {
			t.Errorf("%q gave %+v", text, term)
		}
	})
}
