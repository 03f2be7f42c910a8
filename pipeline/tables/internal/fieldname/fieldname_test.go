package fieldname

import (
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestMisspellingIsOneEditThatIsNotANumber(t *testing.T) {
	fields := []column.Field{{Name: "Status"}, {Name: "created_at"}, {Name: "line1"}, {Name: "id"}}
	for name, want := range map[string]bool{"staus": true, "stauts": true, "statuss": true, "stetus": true, "STATUS": true,
		"updated_at": false, "stts": false, "line2": false, "line": false, "status2": false, "ip": false, "ids": true} {
		if Misspelled(name, fields) != want {
			t.Errorf("%s: want %v", name, want)
		}
	}
}
