//go:build e2e

package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"
)

// The middle of a backlog is between these shares of its records. Its beginning includes the start of a program, and
// its end waits for timers.
const middleFrom, middleTo = 0.2, 0.9

var errNoMiddle = errors.New("fewer than two commits were made in the middle of the backlog; raise -records")

// middleRate returns the rows a second between the first and the last commit in the middle of a backlog. Rows arrive
// in steps, so only an interval from one commit to another has a rate.
func middleRate(snapshots []icebergSnapshot, records int) (float64, error) {
	middle := slices.DeleteFunc(slices.Clone(snapshots), func(s icebergSnapshot) bool {
		share := float64(s.Summary.Rows) / float64(records)
		return share < middleFrom || share > middleTo
	})
	slices.SortFunc(middle, func(a, b icebergSnapshot) int { return cmp.Compare(a.Millis, b.Millis) })
	// A compaction or an empty checkpoint adds no rows.
	middle = slices.CompactFunc(middle, func(a, b icebergSnapshot) bool { return a.Summary.Rows == b.Summary.Rows })
	if len(middle) < 2 {
		return 0, errNoMiddle
	}
	first, last := middle[0], middle[len(middle)-1]
	took := time.Duration(last.Millis-first.Millis) * time.Millisecond
	return float64(last.Summary.Rows-first.Summary.Rows) / took.Seconds(), nil
}

// middleRateOf returns the middleRate of a table.
func middleRateOf(ctx context.Context, catalog, table string, records int) (float64, error) {
	loaded, err := loadIceberg(ctx, catalog, table)
	if err != nil {
		return 0, err
	}
	return middleRate(loaded.Snapshots, records)
}
