package objstore

import (
	"errors"
	"testing"
)

func TestOverlayLeavesItsBaseUnchanged(t *testing.T) {
	ctx := t.Context()
	base, err := Open(ctx, "file://"+t.TempDir(), Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer base.Close()
	o := Overlay(base)
	if err := errors.Join(base.Create(ctx, "d/b", []byte("base")), o.Create(ctx, "d/a", nil), o.Create(ctx, "d/c", []byte("memory")), o.Create(ctx, "e", nil)); err != nil {
		t.Fatal(err)
	}
	for key, want := range map[string]string{"d/a": "", "d/b": "base", "d/c": "memory"} {
		if err := o.Create(ctx, key, []byte("again")); !errors.Is(err, ErrExists) {
			t.Errorf("creating %s again: %v", key, err)
		}
		if got, err := o.Read(ctx, key); err != nil || string(got) != want {
			t.Errorf("%s has %q (%v), want %q", key, got, err, want)
		}
	}
	if o.Delete(ctx, "d/b") == nil || o.Replace(ctx, "d/b", nil) == nil {
		t.Error("the overlay accepts a change to its base")
	}
	for _, c := range []struct {
		bucket      Bucket
		after, want string
		limit       int
	}{{o, "", "d/a d/b d/c ", 0}, {o, "d/a", "d/b ", 1}, {base, "", "d/b ", 0}, {Overlay(nil), "", "", 0}} {
		entries, err := c.bucket.List(ctx, "d/", c.after, c.limit)
		got := ""
		for _, e := range entries {
			got += e.Key + " "
		}
		if err != nil || got != c.want {
			t.Errorf("listed %q (%v), want %q", got, err, c.want)
		}
	}
}
