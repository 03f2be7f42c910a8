package flow

import "fmt"

const mib = 1 << 20

// Estimates of the memory that does not depend on a configured size.
const (
	processBytes = 48 * mib // the binary and the runtime
	streamBytes  = 4 * mib  // the source's client and raw's encoders
	sinkBytes    = 3 * mib  // encoders and the reader of raw
)

// Memory per configured byte, including copies made for compression and decoding.
const (
	budgetCost = 2
	queueCost  = 1.5
)

// plannedShare is the part of the limit that a plan may fill. The rest is for garbage. It is below
// the default threshold of Degraded, so that full sink queues do not throttle the source.
const plannedShare = 0.7

// Demand sums the configured sizes of a node, in bytes.
type Demand struct {
	Streams, Sinks               int
	Budgets, Queues, Quarantines int64
	Dedup                        int64 // never scaled, because all replicas must hold the same entries
	Bucket                       bool  // some stream has its raw store in a bucket

	Cores                     int
	UnsetBudgets, UnsetQueues int64 // the parts of Budgets and Queues that are defaults, and may grow
	ReadsFiles                bool  // some source reads Parquet or Arrow files, for which Plan.Spare is reserved
}

// Overhead estimates the memory of the streams and sinks when their buffers are empty.
func (d Demand) Overhead() int64 { return int64(d.Streams)*streamBytes + int64(d.Sinks)*sinkBytes }

func (d Demand) fixed() float64 { return float64(processBytes + d.Overhead() + d.Dedup) }

func (d Demand) scalable() float64 {
	return budgetCost*float64(d.Budgets) + queueCost*float64(d.Queues) + float64(d.Quarantines)
}

// coresOfDefaults is how many cores the default sizes are meant for.
const coresOfDefaults = 4

// WantedGrowth returns the factor by which unset sizes must grow to keep so many cores busy. It is at least 1.
func WantedGrowth(cores int) float64 { return max(1, float64(cores)/coresOfDefaults) }

// growthShare is the part of the spare memory that unset sizes may grow into. The rest is for what a plan omits, such as
// the commits of tables, which grows with them.
const growthShare = 2.0 / 3

// growth returns the factor for unset sizes if some bytes are spare.
func (d Demand) growth(spare int64) float64 {
	unset := Demand{Budgets: d.UnsetBudgets, Queues: d.UnsetQueues}.scalable()
	if unset == 0 || d.ReadsFiles {
		return 1
	}
	return min(WantedGrowth(d.Cores), 1+growthShare*float64(spare)/unset)
}

// Plan divides a memory limit among the configured sizes.
type Plan struct {
	Demand
	Limit int64   // bytes; 0 is unlimited
	Scale float64 // factor for budgets and queues, above 0 and at most 1
	Short bool    // even the scaled sizes may not fit

	Growth float64 // factor for unset budgets and queues, at least 1; above 1 only if Scale is 1
}

// Fit returns the plan for a limit. Buffers always get a tenth of the limit, so that a node whose
// dedup sets never fill up keeps a useful throughput.
func (d Demand) Fit(limit int64) Plan {
	p := Plan{Demand: d, Limit: limit, Scale: 1, Growth: 1}
	if limit == 0 || d.scalable() == 0 {
		return p
	}
	free := plannedShare*float64(limit) - d.fixed()
	granted := min(max(free, float64(limit)/10), d.scalable())
	smallest := Demand{Budgets: int64(d.Streams) * minSize, Queues: int64(d.Sinks) * minSize}
	p.Scale, p.Short = granted/d.scalable(), max(granted, smallest.scalable()) > free
	p.Growth = d.growth(p.Spare())
	return p
}

// Buffers returns the sum of all budgets and queues, after they have shrunk or grown.
func (p Plan) Buffers() int64 {
	return Scaled(p.Budgets+p.Queues, p.Scale) + int64((p.Growth-1)*float64(p.UnsetBudgets+p.UnsetQueues))
}

// Spare returns the bytes that the plan may fill, but that the sizes do not fill before they grow.
func (p Plan) Spare() int64 {
	return max(int64(plannedShare*float64(p.Limit)-p.fixed()-p.Scale*p.scalable()), 0)
}

// minSize is the size below which nothing is scaled.
const minSize = mib

// Scaled returns a configured size multiplied by scale.
func Scaled(size int64, scale float64) int64 {
	if scale >= 1 {
		return size
	}
	return max(int64(float64(size)*scale), min(size, minSize))
}

// Sized is Scaled for a size that may be unset. Only an unset size grows with a scale above 1.
func Sized(size int64, unset bool, scale float64) int64 {
	if unset && scale > 1 {
		return int64(float64(size) * scale)
	}
	return Scaled(size, scale)
}

// Warning shows the sum that does not fit. It is empty if the configured sizes fit.
func (p Plan) Warning() string {
	if p.Scale == 1 && !p.Short {
		return ""
	}
	text := fmt.Sprintf("budgets %d MiB + sink queues %d MiB + quarantine %d MiB + dedup %d MiB = %d MiB, or %.0f MiB with copies, overhead and headroom, "+
		"exceed the memory limit of %d MiB; budgets and queues are scaled to %.1f%%",
		p.Budgets/mib, p.Queues/mib, p.Quarantines/mib, p.Dedup/mib, (p.Budgets+p.Queues+p.Quarantines+p.Dedup)/mib,
		(p.fixed()+p.scalable())/plannedShare/mib, p.Limit/mib, 100*p.Scale)
	if p.Short {
		return text + ". The node may still run out of memory: raise the limit, or reduce streams, sinks or dedup.max_entries"
	}
	return text + ". Raise the limit or lower these sizes"
}
