package intake

import "time"

// calmAges is how long, in multiples of Flush.Age, no two batches must have arrived close together before one is
// expected to stay alone. A wrong guess costs one commit, so there is at most one such commit in that time.
const calmAges = 40

// arrivals predicts whether waiting for Flush.Age would add anything to a stream's next commit.
type arrivals struct {
	last    time.Time // of the latest batch
	crowded time.Time // when a batch last arrived within Flush.Age of another
}

// note records a batch, and reports whether it is likely to be the only one within age.
func (a *arrivals) note(now time.Time, age time.Duration) (alone bool) {
	if now.Sub(a.last) < age {
		a.crowded = now
	}
	a.last = now
	return now.Sub(a.crowded) >= calmAges*age
}
