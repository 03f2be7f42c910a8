package main

import (
	"testing"

	"github.com/Masterminds/semver/v3"
)

// Each build must replace the ones before it. Packages of release 0.3.0 and earlier called themselves 0.1.0-dev.
func TestVersionsAscend(t *testing.T) {
	last := semver.MustParse("0.1.0-dev.812.gabcdef0")
	for _, c := range []struct{ source, count, name, want string }{
		{"0.4.0-dev", "9", "fedcba0", "0.4.0-dev.9.gfedcba0"},
		{"0.4.0-dev", "10", "0123456", "0.4.0-dev.10.g0123456"},
		{"0.4.0-dev", "10", "0123456-dirty", "0.4.0-dev.10.g0123456.dirty"},
		{"0.4.0", "11", "abcdef0-dirty", "0.4.0-dev.11.gabcdef0.dirty"},
		{"0.4.0", "11", "abcdef0", "0.4.0"},
		{"0.4.1-dev", "12", "abcdef1", "0.4.1-dev.12.gabcdef1"},
	} {
		got := versionOf(c.source, c.count, c.name)
		v, err := semver.StrictNewVersion(got)
		if got != c.want || err != nil || !last.LessThan(v) {
			t.Fatalf("got %s (%v), want %s, which comes after %s", got, err, c.want, last)
		}
		last = v
	}
}
