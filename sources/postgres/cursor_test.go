package postgres

import "testing"

func TestOnlyACopyWithProgressResumes(t *testing.T) {
	const start = `{"v":1,"oid":16385,"copy":"A",`
	state := tableState{Copy: "A"}
	for text, want := range map[string]struct{ starts, resumes bool }{
		start + `"lsn":"0/20","n":3}`:                {},
		start + `"copying":true,"lsn":"0/20","n":0}`: {starts: true}, // as release 0.3.0 writes it
		start + `"copying":true,"lsn":"0/20","n":0,"progress":{"since":"0/10","part":1,"file":2,"next":4096,"rows":9,` +
			`"replaces":true,"from":{"generation":0,"offset":7}}}`: {resumes: true},
	} {
		c, err := parseCursor(text)
		if err != nil || c.String() != text || state.startsCopy(c) != want.starts || state.resumes(c) != want.resumes {
			t.Errorf("%s is read as %s: %v", text, c, err)
		}
	}
}
