package earlier

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

var current = record.Partition{Topic: "orders", TopicID: [16]byte{0xaa, 0xaa, 0xaa, 0xaa}}

type inventory struct {
	sinks.Sink
	ids []string
	err error
}

func (i inventory) Origins(context.Context, string) (origins []sinks.Origin, _ error) {
	for _, id := range i.ids {
		origins = append(origins, sinks.Origin{TopicID: id, Removal: "drop the table t"})
	}
	return origins, i.err
}

type kafka struct{ sources.Config }

type numbered struct {
	sources.Config
	replayable bool
}

func (n numbered) Describe() sources.Description {
	return sources.Description{Traits: sources.Traits{Replayable: n.replayable}}
}

func newRaw(t *testing.T) objstore.Bucket {
	raw, err := objstore.Open(t.Context(), "file://"+t.TempDir(), objstore.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { raw.Close() })
	return raw
}

func TestAdmit(t *testing.T) {
	raw := newRaw(t)
	for name, c := range map[string]struct {
		ids        []string
		replayable bool
		refusal    string
	}{
		"empty sink":              {nil, true, ""},
		"own rows":                {[]string{"aaaaaaaa"}, true, ""},
		"earlier rows":            {[]string{"bbbbbbbb", "bbbbbbbb"}, true, "(topic id bbbbbbbb), and reading the source again would duplicate them: restore that raw store, use another destination, drop the table t, or run"},
		"many earlier stores":     {[]string{"5", "4", "3", "2", "1"}, true, "(topic id 1, 2, 3, 2 more)"},
		"rows of both":            {[]string{"bbbbbbbb", "aaaaaaaa"}, true, ""},
		"source does not restart": {[]string{"bbbbbbbb"}, false, ""},
	} {
		err := For(raw, "s", numbered{replayable: c.replayable}, "db", inventory{ids: c.ids}).Admit(t.Context(), current)
		if (err == nil) != (c.refusal == "") || err != nil && (sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
	}
}

func TestKafkaNeedsNoCheck(t *testing.T) {
	if For(newRaw(t), "s", kafka{}, "db", inventory{ids: []string{"bbbbbbbb"}}) != nil {
		t.Error("the rows of a recreated topic would be refused")
	}
}

func TestUnreadableSinkIsNotAdmitted(t *testing.T) {
	down := errors.New("unreachable")
	if err := For(newRaw(t), "s", numbered{replayable: true}, "db", inventory{err: down}).Admit(t.Context(), current); !errors.Is(err, down) {
		t.Errorf("got %v", err)
	}
}

func TestKeepAppliesToOneSinkUntilWithdrawn(t *testing.T) {
	raw := newRaw(t)
	admitted := func(sink string) bool {
		return For(raw, "s", numbered{replayable: true}, sink, inventory{ids: []string{"bbbbbbbb"}}).Admit(t.Context(), current) == nil
	}
	if err := Keep(t.Context(), raw, "s", "db"); err != nil || !admitted("db") || admitted("lake") {
		t.Errorf("after Keep: %v; admitted db %v, lake %v", err, admitted("db"), admitted("lake"))
	}
	if err := Withdraw(t.Context(), raw, "s", "db"); err != nil || admitted("db") {
		t.Errorf("after Withdraw: %v; admitted %v", err, admitted("db"))
	}
}
