package harness

import (
	"encoding/json"
	"time"
)

// Status is the answer of /status. null is nil.
type Status struct {
	Version string
	Streams []StreamStatus
}

// StreamStatus is one stream.
type StreamStatus struct {
	Name, State string
	Reason      string
	Partitions  []PartitionStatus
	Sinks       []SinkStatus
	Quarantine  struct{ Records, Shed *int64 }
	Drops       map[string]int64
}

// PartitionStatus is one partition that the node reads.
type PartitionStatus struct {
	Topic     string
	Partition int32
	Position  *int64
	Committed *int64
	RawNext   *int64 `json:"raw_next"`
	End       *int64
	Lag       *int64
	Held      string // why it is not read
}

// SinkStatus is one sink.
type SinkStatus struct {
	Name, State string
	Covered     *int64
	Behind      *int64   `json:"behind_records"`
	LastError   string   `json:"last_error"`
	Backoff     *float64 `json:"backoff_s"`
	Audit       AuditStatus
}

// AuditStatus is the result of a background audit.
type AuditStatus struct {
	State, Text string
	At          time.Time
	Share       float64 `json:"verified_share"`
	Foreign     int64
}

// Covers reports whether the sink's coverage is known and has n offsets.
func (k SinkStatus) Covers(n int64) bool { return k.Covered != nil && *k.Covered == n }

func (s Status) String() string {
	b, err := json.Marshal(s.Streams)
	if err != nil {
		return err.Error()
	}
	return string(b)
}

// Raw returns the sum of raw_next over the partitions.
func (s StreamStatus) Raw() (sum int64) {
	for _, p := range s.Partitions {
		sum += value(p.RawNext)
	}
	return sum
}

// Committed returns the sum of the committed positions.
func (s StreamStatus) Committed() (sum int64) {
	for _, p := range s.Partitions {
		sum += value(p.Committed)
	}
	return sum
}

// Lag returns the sum of the lags. ok is false if one is unknown.
func (s StreamStatus) Lag() (sum int64, ok bool) {
	for _, p := range s.Partitions {
		if p.Lag == nil {
			return 0, false
		}
		sum += *p.Lag
	}
	return sum, len(s.Partitions) > 0
}

// Sink returns the sink with that name, or an empty one.
func (s StreamStatus) Sink(name string) SinkStatus {
	for _, k := range s.Sinks {
		if k.Name == name {
			return k
		}
	}
	return SinkStatus{}
}

// Complete reports whether raw has n offsets, their positions are committed, and every sink covers
// them.
func (s StreamStatus) Complete(n int64) bool {
	for _, k := range s.Sinks {
		if !k.Covers(n) || k.Behind == nil || *k.Behind != 0 {
			return false
		}
	}
	return s.Raw() == n && s.Committed() == n
}

func value(n *int64) int64 {
	if n == nil {
		return 0
	}
	return *n
}
