package servers

import (
	"context"
	"net/http"
	"time"
)

// The response times of a bucket in the same cloud region. TLS handshakes, throttling and the slow
// tail are not modeled.
const (
	s3GetLatency     = 25 * time.Millisecond // also HEAD and DELETE
	s3ListLatency    = 40 * time.Millisecond
	s3PutLatency     = 60 * time.Millisecond // also POST
	s3BytesPerSecond = 80e6                  // of one request
)

// SetLatency makes the proxy respond like a bucket in the same cloud region: 25 ms for a read, 40 ms
// for a listing, 60 ms for a write, and 80 MB/s for each request. A request takes the server's own
// time if that is longer. scale multiplies these times; 0, the default, adds no delay.
func (f *S3Faults) SetLatency(scale float64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.scale = scale
}

// s3Kind groups the requests that have the same latency and price.
type s3Kind int

const (
	s3Get s3Kind = iota
	s3List
	s3Put
	s3Delete
	s3Kinds
)

func (r S3Request) kind() s3Kind {
	switch {
	case r.Method == http.MethodDelete || r.Op == "DeleteObjects":
		return s3Delete
	case r.Method == http.MethodPut || r.Method == http.MethodPost:
		return s3Put
	case r.Method == http.MethodGet && r.Key == "":
		return s3List
	}
	return s3Get
}

func (k s3Kind) latency() time.Duration {
	return [s3Kinds]time.Duration{s3Get: s3GetLatency, s3List: s3ListLatency, s3Put: s3PutLatency, s3Delete: s3GetLatency}[k]
}

// pacedResponse holds each part of a response until a distant bucket would have sent it.
type pacedResponse struct {
	http.ResponseWriter
	ctx      context.Context // the request's, which ends with its connection
	start    time.Time
	latency  time.Duration
	scale    float64
	up, down int64
}

func (p *pacedResponse) WriteHeader(status int) {
	p.wait()
	p.ResponseWriter.WriteHeader(status)
}

func (p *pacedResponse) Write(b []byte) (int, error) {
	p.down += int64(len(b))
	p.wait()
	return p.ResponseWriter.Write(b)
}

func (p *pacedResponse) wait() {
	seconds := p.scale * (p.latency.Seconds() + float64(p.up+p.down)/s3BytesPerSecond)
	left := time.Duration(seconds*float64(time.Second)) - time.Since(p.start)
	if left <= 0 {
		return
	}
	timer := time.NewTimer(left)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.ctx.Done():
	}
}
