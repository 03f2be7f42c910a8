package change

import (
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
)

func FuzzStoredObject(f *testing.F) {
	for _, body := range []string{``, `{"version":2}`, `{"version":1,"settings":{"key":"[a]"}}`, `{"version":1,"edit":{"reasons":["a"],"range":{"from":1}}}`,
		`{"version":1,"findings":[{"kind":"value","partition":0,"span":{"from":9,"to":2}}]}`} {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		in, s := loaded(), Store{objstore.Overlay(nil), "orders"}
		if err := s.Bucket.Create(t.Context(), s.folder("db")+stepName, body); err != nil {
			t.Fatal(err)
		}
		states, _ := s.Load(t.Context(), map[string]Settings{"db": in.db.Settings})
		in.db.State = states["db"]
		if steps := Decide(in.Facts, in.Options); len(in.db.Corrupt) > 0 && len(steps) == 0 {
			t.Error("a corrupt object gives no step")
		}
	})
}
