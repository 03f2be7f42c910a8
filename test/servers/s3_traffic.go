package servers

import "time"

// S3Traffic describes the requests since the proxy started, or since ResetTraffic.
type S3Traffic struct {
	All    S3Counts
	Get    S3Counts // GET and HEAD of an object
	List   S3Counts
	Put    S3Counts // PUT, and each step of a multipart upload
	Delete S3Counts
}

// S3Counts describes the requests of one kind. Requests and bytes count when a request ends.
type S3Counts struct {
	Requests int
	Up, Down int64         // bytes in the bodies of requests and responses
	Busy     time.Duration // with at least one request in flight
	Total    time.Duration // the sum of the requests' durations
	Peak     int           // the most requests in flight
}

// InFlight is the mean number of requests in flight during Busy, or 0 if there were none.
func (c S3Counts) InFlight() float64 {
	if c.Busy == 0 {
		return 0
	}
	return float64(c.Total) / float64(c.Busy)
}

// Traffic returns the current counts.
func (f *S3Faults) Traffic() S3Traffic {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.traffic((*s3Meter).read)
}

// ResetTraffic returns the current counts and starts new ones. It does not affect Requests and Count.
func (f *S3Faults) ResetTraffic() S3Traffic {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.traffic((*s3Meter).reset)
}

func (f *S3Faults) traffic(read func(*s3Meter) S3Counts) S3Traffic {
	return S3Traffic{All: read(&f.all), Get: read(&f.kinds[s3Get]), List: read(&f.kinds[s3List]),
		Put: read(&f.kinds[s3Put]), Delete: read(&f.kinds[s3Delete])}
}

// s3Meter accumulates S3Counts. The proxy's mutex guards it.
type s3Meter struct {
	counts   S3Counts
	inFlight int
	since    time.Time // the end of the time that counts includes
}

func (m *s3Meter) begin() {
	m.read()
	m.inFlight++
	m.counts.Peak = max(m.counts.Peak, m.inFlight)
}

func (m *s3Meter) end(up, down int64) {
	m.read()
	m.inFlight--
	m.counts.Requests++
	m.counts.Up += up
	m.counts.Down += down
}

// read brings the counts up to the present and returns them.
func (m *s3Meter) read() S3Counts {
	now := time.Now()
	if m.inFlight > 0 {
		elapsed := now.Sub(m.since)
		m.counts.Busy += elapsed
		m.counts.Total += elapsed * time.Duration(m.inFlight)
	}
	m.since = now
	return m.counts
}

func (m *s3Meter) reset() S3Counts {
	counts := m.read()
	m.counts = S3Counts{Peak: m.inFlight}
	return counts
}
