package postgres

import "testing"

func TestADrainCountsOnlyIfNothingHasChangedSince(t *testing.T) {
	type state struct {
		drain  drain
		mark   mark
		now    departures
		cursor cursor
	}
	for name, change := range map[string]func(*state){
		"":                          func(*state) {},
		"a piece was not stored":    func(s *state) { s.drain.ledger.piece()(false) },
		"the table was dropped too": func(s *state) { s.now["a"] = "" },
		"another table departed":    func(s *state) { s.now["c"] = "" },
		"the server was promoted":   func(s *state) { s.mark.Timeline++ },
		"another node read on":      func(s *state) { s.cursor.LSN = 10 },
		"another node marked more":  func(s *state) { s.mark.LSN = 11 },
	} {
		s := state{drain{departures{"a": "b"}, 1, 10, new(ledger)}, mark{Timeline: 1, LSN: 5}, departures{"a": "b"}, cursor{LSN: 9, Changes: 1}}
		change(&s)
		if got := s.drain.covers(&s.mark, s.now, map[string]cursor{"a": s.cursor}); got != (name == "") {
			t.Errorf("%q: covers is %v", name, got)
		}
	}
}
