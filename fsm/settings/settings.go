// Package settings is the small map of settings that all nodes of a cluster share: what `twgd tune`
// sets. It is pure: one of the tables behind the cluster's log.
package settings

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/stream-arrow/twgd/internal/format/binenc"
)

// Limits of what the table keeps; a command beyond them is refused.
const (
	MaxKey   = 64  // bytes
	MaxValue = 256 // bytes
	MaxKeys  = 64
)

// version of the section that Snapshot writes and Restore reads.
const version = 1

// Table is the replicated half. The zero value is ready; one goroutine uses it at a time.
//
// It takes every key and value of legal form, also those that Check does not know. A node of an
// older version, which does not know a new setting yet, would else refuse what newer nodes accept,
// and the replicas would part. Readers use the settings that they know.
type Table struct {
	values map[string]string // never changed in place: a change makes a new map, so that a snapshot may hold the old one
}

// opSet is the only kind of command.
const opSet = 1

// Set is the command that gives a setting a value.
func Set(key, value string) []byte {
	return binenc.AppendText(binenc.AppendText([]byte{opSet}, key), value)
}

// What the table replies: one byte. It is no text, since replicas of different versions must give
// the same reply.
const (
	replyDone  = 0
	replyWrong = 1 // the command is none, or beyond the limits
	replyFull  = 2 // MaxKeys settings are there already
)

// Answer reads the reply to a command. It returns nil if the command was carried out.
func Answer(reply []byte) error {
	switch {
	case len(reply) == 1 && reply[0] == replyDone:
		return nil
	case len(reply) == 1 && reply[0] == replyFull:
		return fmt.Errorf("the limit of %d cluster settings is reached", MaxKeys)
	}
	return errors.New("the cluster rejected the setting as malformed")
}

// Apply carries out a command.
func (t *Table) Apply(_ time.Duration, cmd []byte) []byte { return []byte{t.apply(cmd)} }

func (t *Table) apply(cmd []byte) byte {
	r := binenc.NewReader(cmd)
	op, key, value := r.Byte(), r.Text(MaxKey), r.Text(MaxValue)
	if r.End() != nil || op != opSet || key == "" {
		return replyWrong
	}
	if _, known := t.values[key]; !known && len(t.values) >= MaxKeys {
		return replyFull
	}
	next := maps.Clone(t.values)
	if next == nil {
		next = map[string]string{}
	}
	next[key] = value
	t.values = next
	return replyDone
}

// All are the settings that were set.
func (t *Table) All() map[string]string {
	if t.values == nil {
		return map[string]string{}
	}
	return maps.Clone(t.values)
}

// Level returns the cluster's active feature level.
func (t *Table) Level() int { return LevelOf(t.values) }

// LevelOf returns the feature level in a set of settings; 0 if it was never set.
func LevelOf(values map[string]string) int {
	text, ok := values[FeatureLevel]
	if !ok {
		return 0
	}
	level, _ := strconv.Atoi(text) // 0 if it is malformed
	return max(level, 0)
}

// Query answers every question with all settings, in the form of the section.
func (t *Table) Query([]byte) []byte { return encode(t.values) }

// Settings reads the answer to a question.
func Settings(reply []byte) (map[string]string, error) { return decode(reply) }

// Next says that nothing in here expires.
func (t *Table) Next() (time.Duration, bool) { return 0, false }

// Expire does nothing: nothing in here expires.
func (t *Table) Expire(time.Duration) {}

// Version is the section's.
func (t *Table) Version() uint16 { return version }

// Snapshot returns what writes the settings as they are now.
func (t *Table) Snapshot() func(io.Writer) error {
	values := t.values
	return func(w io.Writer) error {
		_, err := w.Write(encode(values))
		return err
	}
}

// Restore replaces the settings by those of a section, or leaves them and says what is wrong with
// it.
func (t *Table) Restore(v uint16, r io.Reader) error {
	if v != version {
		return fmt.Errorf("unsupported settings version %d; expected %d", v, version)
	}
	b, err := io.ReadAll(io.LimitReader(r, maxSection+1))
	if err != nil {
		return fmt.Errorf("reading the settings: %w", err)
	}
	values, err := decode(b)
	if err != nil {
		return err
	}
	t.values = values
	return nil
}

// encode writes the settings in the order of their keys.
func encode(values map[string]string) []byte {
	out := binary.AppendUvarint(nil, uint64(len(values)))
	for _, key := range slices.Sorted(maps.Keys(values)) {
		out = binenc.AppendText(binenc.AppendText(out, key), values[key])
	}
	return out
}

func decode(b []byte) (map[string]string, error) {
	r := binenc.NewReader(b)
	n := r.Uvarint()
	r.Check(n <= MaxKeys, "%d settings, at most %d", n, MaxKeys)
	values, last := map[string]string{}, ""
	for ; n > 0 && r.Err() == nil; n-- {
		key := r.Text(MaxKey)
		r.Check(key > last, "%q is out of order after %q", key, last)
		values[key], last = r.Text(MaxValue), key
	}
	if err := r.End(); err != nil {
		return nil, fmt.Errorf("the settings are corrupt: %w", err)
	}
	return values, nil
}

// maxSection bounds what Restore reads: MaxKeys settings of the greatest length, each with two
// lengths of up to three bytes.
const maxSection = 3 + MaxKeys*(MaxKey+MaxValue+6)

// The settings there are.
const (
	Size          = "cluster.size"           // voters: 1, 3, 5 or 7
	ReplaceAfter  = "cluster.replace_after"  // how long a node is gone, or there, before its vote moves: a duration
	FailoverAfter = "cluster.failover_after" // how long a node is silent before a ready one takes its place: a duration
	VoterBudget   = "cluster.voter_budget"   // what a voter has of a worker's byte budget: above 0, at most 1
	Share         = "recovery.share"         // what recovery may take of a node's throughput: above 0, at most 1
	FeatureLevel  = "cluster.feature_level"  // which commands and formats the cluster uses: an integer that never decreases

	// Seal is no setting of the operator's. It is not empty from a shutdown of the whole cluster until
	// the next leader may continue.
	Seal = "cluster.seal"

	// Settle is the deprecated name of ReplaceAfter.
	Settle = "cluster.settle"
)

// Canonical returns the current name of a setting.
func Canonical(key string) string {
	if key == Settle {
		return ReplaceAfter
	}
	return key
}

// Shortest and longest cluster.replace_after and cluster.failover_after.
const (
	MinReplaceAfter = 10 * time.Second
	MaxReplaceAfter = 7 * 24 * time.Hour
)

// Check returns an error that names the allowed values if the value is not allowed. Callers check
// before they propose; the table itself takes any key and value of legal form (see Table.Apply).
func Check(key, value string) error {
	switch Canonical(key) {
	case FeatureLevel:
		return checkLevel(value)
	case Size:
		return checkSize(value)
	case ReplaceAfter, FailoverAfter:
		return checkDelay(Canonical(key), value)
	case VoterBudget, Share:
		return checkPart(key, value)
	}
	return fmt.Errorf("unknown setting %q; valid settings are %s, %s, %s, %s, %s and %s", key, Size, ReplaceAfter, FailoverAfter, VoterBudget, FeatureLevel, Share)
}

func checkLevel(value string) error {
	if n, err := strconv.Atoi(value); err != nil || n < 0 || strconv.Itoa(n) != value {
		return fmt.Errorf("%s %q: must be a non-negative integer, such as 1", FeatureLevel, value)
	}
	return nil
}

func checkSize(value string) error {
	switch value {
	case "1", "3", "5", "7":
		return nil
	}
	if n, err := strconv.Atoi(value); err == nil && n > 0 && n%2 == 0 && n < 8 {
		return fmt.Errorf("%s %d: an even number of voters tolerates no more failures than %d; use 1, 3, 5 or 7", Size, n, n-1)
	}
	return fmt.Errorf("%s %q: must be 1, 3, 5 or 7", Size, value)
}

func checkDelay(key, value string) error {
	d, err := time.ParseDuration(value)
	if err != nil || d < MinReplaceAfter || d > MaxReplaceAfter {
		return fmt.Errorf("%s %q: must be a duration from %v to %gh, such as 15m", key, value, MinReplaceAfter, MaxReplaceAfter.Hours())
	}
	return nil
}

func checkPart(key, value string) error {
	f, err := strconv.ParseFloat(value, 64)
	if err != nil || !(f > 0 && f <= 1) {
		return fmt.Errorf("%s %q: must be a number above 0 and at most 1, such as 0.5", key, value)
	}
	return nil
}
