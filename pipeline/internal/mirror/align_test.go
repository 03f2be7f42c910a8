package mirror

import "testing"

// marksOf has a record for each letter. A capital has a later timestamp, ? is erased, and _ is an offset without a record.
func marksOf(letters string) (out []mark) {
	for i, c := range []byte(letters) {
		m := mark{offset: int64(i), content: [32]byte{c | 0x20}, erased: c == '?'}
		if c >= 'A' && c <= 'Z' {
			m.timestamp = 10
		}
		if c != '_' {
			out = append(out, m)
		}
	}
	return out
}

func TestAlignFindsTheEndOfRawOrDoubts(t *testing.T) {
	for _, c := range []struct {
		name, raw, copy string
		hint, want      int64
	}{
		{"the group lags", "abc", "abcde", 1, 3},
		{"the group is ahead", "abc", "abcde", 5, 3},
		{"other offsets", "a_b_c", "__bcde", 0, 4},
		{"compacted copy", "abc", "a_cd", 0, 3},
		{"repeated values", "baa", "baaaa", 0, 3},
		{"ambiguous", "aa", "aaaa", 0, -1},
		{"ambiguous, but start fits", "aa", "aaaa", 3, 3},
		{"the mirror lags", "abc", "ab", 2, -1},
		{"only new records", "abc", "DE", 0, -1},
		{"an equal new record", "abc", "DCE", 0, -1},
		{"other timestamps", "abcdefgh", "ABCDEFGHI", 2, 8},
		{"other timestamps, and start fits", "ab", "ABC", 2, 2},
		{"erased end", "a?b??", "axbyzC", 0, 5},
		{"erased end that is not mirrored yet", "ab?", "ab", 0, -1},
		{"erased end that was compacted", "ab?", "ab_c", 0, -1},
		{"erased end that was compacted before mirroring", "ab?", "abC", 0, -1},
		{"all erased", "??", "ab", 2, -1},
	} {
		got, ok := align(marksOf(c.raw), marksOf(c.copy), 5, c.hint)
		if ok != (c.want >= 0) || ok && got != c.want {
			t.Errorf("%s: got %d, %t; want %d", c.name, got, ok, c.want)
		}
	}
}
