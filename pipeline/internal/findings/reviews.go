package findings

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/stream-arrow/twgd/internal/change"
)

// Review is what `twgd wait` learns about tables besides their completeness times.
type Review struct {
	Findings []change.Report `json:"findings,omitempty"`
	// Rejected counts the records that the sink has rejected, and still lacks. It is nil if they were not counted.
	Rejected *int64 `json:"rejected"`
	// Unsettled says why the tables do not count as complete yet, although the inspection has no finding. It may be empty.
	Unsettled string `json:"unsettled,omitempty"`
	// NotChecked says what could not be inspected, and why.
	NotChecked []string `json:"not_checked,omitempty"`
}

// Damage returns the first finding that withdraws the time, or nil.
func (r *Review) Damage() *change.Report {
	if len(r.Findings) == 0 || r.Findings[0].Class != change.Damage {
		return nil
	}
	return &r.Findings[0]
}

// Hold says why the tables do not count as complete, whatever their offsets. It returns "" if nothing speaks against them.
func (r *Review) Hold() string {
	if damage := r.Damage(); damage != nil {
		return damage.String()
	}
	return r.Unsettled
}

// ReinspectAfter is how long a wait believes an inspection that has held it back, and whose result is not in the log.
const ReinspectAfter = 30 * time.Second

// Request asks a node for a review. The client chooses ID, and repeats the request until the review has ended.
type Request struct{ ID, Sink, Topic string }

const (
	// mostRequests limits the reviews that wait for their turn or for their client.
	mostRequests = 64
	// keptFor is how long a request is remembered after its client has last asked.
	keptFor = time.Minute
)

// Reviews runs the reviews that clients ask for, one at a time. It is safe for concurrent use.
type Reviews struct {
	review func(ctx context.Context, sink, topic string) Review
	queue  chan Request

	mu   sync.Mutex
	jobs map[Request]*job
}

type job struct {
	askedAt time.Time
	done    chan struct{}
	result  Review
}

// NewReviews does no I/O.
func NewReviews(review func(ctx context.Context, sink, topic string) Review) *Reviews {
	return &Reviews{review: review, queue: make(chan Request, mostRequests), jobs: map[Request]*job{}}
}

// Await returns the review of a request, or nil if it has not ended before ctx does.
func (r *Reviews) Await(ctx context.Context, q Request) *Review {
	j := r.jobOf(q)
	if j == nil {
		return nil
	}
	select {
	case <-j.done:
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.jobs, q)
		return &j.result
	case <-ctx.Done():
		return nil
	}
}

// jobOf queues a new request. It returns nil if there are too many.
func (r *Reviews) jobOf(q Request) *job {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.jobs, func(_ Request, j *job) bool { return time.Since(j.askedAt) > keptFor })
	if r.jobs[q] == nil {
		if len(r.jobs) >= mostRequests || len(r.queue) == cap(r.queue) {
			return nil
		}
		r.jobs[q] = &job{done: make(chan struct{})}
		r.queue <- q
	}
	r.jobs[q].askedAt = time.Now()
	return r.jobs[q]
}

// Run works until ctx ends.
func (r *Reviews) Run(ctx context.Context) {
	for {
		select {
		case q := <-r.queue:
			r.run(ctx, q)
		case <-ctx.Done():
			return
		}
	}
}

func (r *Reviews) run(ctx context.Context, q Request) {
	r.mu.Lock()
	j := r.jobs[q]
	r.mu.Unlock()
	if j == nil { // its client has left
		return
	}
	select {
	case <-j.done: // the request was forgotten, and then queued again
	default:
		j.result = r.review(ctx, q.Sink, q.Topic)
		if ctx.Err() == nil {
			close(j.done)
		}
	}
}
