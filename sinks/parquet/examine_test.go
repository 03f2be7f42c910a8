package parquet

import (
	"errors"
	"fmt"
	"testing"
)

func TestAuditListsTheFilesOnce(t *testing.T) {
	for _, by := range []string{"none", "day", "hour"} {
		b := openFaulty(t, memURL(t)+by)
		l := &dayLake{newSink(t, b, Options{PartitionBy: by}), t, b}
		noError(t, errors.Join(l.Open(t.Context()), l.write(onDays(0, "21")), l.write(onDays(2, "1"))))
		want, _, err := l.Files(t.Context(), partition)
		noError(t, errors.Join(err, b.Create(t.Context(), "orders/mine.parquet", []byte("x"))))
		audited := newSink(t, b, Options{PartitionBy: by, ReadOnly: true})
		found, err := audited.Examine(t.Context(), nil, false)
		same(t, "foreign files", fmt.Sprint(found.ForeignFiles, err), "1 <nil>")
		noError(t, l.write(onDays(3, "1"))) // another listing would have it
		got, _, err := audited.Files(t.Context(), partition)
		same(t, by, fmt.Sprint(got, err), fmt.Sprint(want, nil))
	}
}
