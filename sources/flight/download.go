package flight

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"

	pb "github.com/apache/arrow-go/v18/arrow/flight/gen/flight"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/arrowipc"
)

// cursor is the position in a flight. Flight cannot seek, so resuming reads the endpoint from its
// start, and checks that the rows it skips are those that were stored.
type cursor struct {
	Endpoints int    `json:"endpoints"`
	Endpoint  int    `json:"endpoint"` // from 0; equal to Endpoints once the flight is complete
	Row       int64  `json:"row"`      // rows of this endpoint that are stored
	Checksum  uint32 `json:"checksum"` // CRC-32 of their values
	Earlier   int64  `json:"earlier"`  // rows of the endpoints before it
}

func (c cursor) complete() bool { return c.Endpoints > 0 && c.Endpoint >= c.Endpoints }

func (c *cursor) advance(value []byte) {
	c.Row, c.Checksum = c.Row+1, crc32.Update(c.Checksum, crc32.IEEETable, value)
}

func (c cursor) String() string {
	text, _ := json.Marshal(c) // numbers always encode
	return string(text)
}

func changed(what string) error {
	return driver.Blocked(fmt.Errorf("cannot resume the download, because %s; restore the flight, or add a second stream for it", what))
}

// download implements driver.Origin. The flight is one log, which one node reads.
type download struct {
	config  *Config
	topic   string
	once    bool
	schemas *arrowipc.Schemas
}

func newDownload(c *Config, deps sources.Deps) sources.Source {
	// The server may move, but a cursor applies to only one flight.
	id := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", c.Path, c.Command, c.Ticket))
	d := &download{config: c, topic: cmp.Or(c.Topic, deps.Stream), once: deps.Once, schemas: arrowipc.NewSchemas(deps)}
	return driver.New(d, driver.Options{Traits: c.Describe().Traits, ID: fmt.Sprintf("%x", id[:8]), Leased: true, Rate: c.RateLimit}, deps)
}

func (d *download) Logs(context.Context) ([]driver.Log, error) {
	return []driver.Log{{Topic: d.topic}}, nil
}

func (d *download) Close() error { return nil }

func (d *download) Open(ctx context.Context, _ driver.Log, start driver.Start) (_ driver.Reader, err error) {
	r := &reader{download: d}
	if err := json.Unmarshal([]byte(cmp.Or(start.Cursor, "{}")), &r.stored); err != nil {
		return nil, driver.Blocked(fmt.Errorf("the cursor in raw is invalid: %w", err))
	}
	if r.client, err = newClient(d.config); err != nil {
		return nil, driver.Blocked(err)
	}
	r.life, r.stop = context.WithCancel(ctx)
	if err := r.list(); err != nil {
		_ = r.Close() // the first error says more
		return nil, err
	}
	return r, nil
}

// reader implements driver.Reader.
type reader struct {
	download *download
	client   *client
	life     context.Context
	stop     context.CancelFunc

	endpoints []*pb.FlightEndpoint
	total     int64  // rows of the flight; unknown if not positive
	stored    cursor // when the reader was opened
	at        cursor
	batches   *batches        // nil between endpoints
	batch     *arrowipc.Batch // nil between batches
	row       int             // in batch
	ended     bool
}

func (r *reader) list() error {
	if r.stored.complete() {
		return nil
	}
	info, err := r.client.info(r.life)
	if err != nil {
		return err
	}
	r.endpoints, r.total = info.Endpoint, info.TotalRecords
	if r.stored.Endpoints != 0 && r.stored.Endpoints != len(r.endpoints) {
		return changed(fmt.Sprintf("the flight has %d endpoints instead of %d", len(r.endpoints), r.stored.Endpoints))
	}
	r.at = cursor{Endpoints: len(r.endpoints), Endpoint: r.stored.Endpoint, Earlier: r.stored.Earlier}
	return nil
}

func (r *reader) Read(ctx context.Context) (driver.Piece, error) {
	defer context.AfterFunc(ctx, r.stop)()
	if r.ended {
		<-ctx.Done()
		return driver.Piece{}, ctx.Err()
	}
	if len(r.endpoints) == 0 {
		r.ended = true
		return driver.Piece{End: true}, nil
	}
	for !r.at.complete() {
		records, err := r.next()
		if err != nil {
			return driver.Piece{}, fmt.Errorf("endpoint %d of %d: %w", r.at.Endpoint+1, r.at.Endpoints, err)
		}
		if len(records) > 0 {
			return r.piece(records), nil
		}
	}
	r.ended = true
	return driver.Piece{Cursor: r.at.String(), End: true}, nil
}

// piece estimates the remaining rows. A flight of unknown size may stay open without sending more, so
// it counts as caught up after each batch, unless that would end a single load.
func (r *reader) piece(records []sources.Record) driver.Piece {
	pending := max(r.total-r.at.Earlier-r.at.Row, int64(r.batch.Len()-r.row))
	return driver.Piece{Records: records, Cursor: r.at.String(), Pending: pending, End: pending == 0 && !r.download.once}
}

// skipping reports whether the next row is stored already.
func (r *reader) skipping() bool {
	return r.at.Endpoint == r.stored.Endpoint && r.at.Row < r.stored.Row
}

// next takes one step: it opens an endpoint, receives a message, or converts rows.
func (r *reader) next() (records []sources.Record, err error) {
	switch {
	case r.batches == nil:
		r.batches, err = r.client.get(r.life, r.endpoints[r.at.Endpoint], r.download.schemas)
		return nil, err
	case r.batch != nil && r.row < r.batch.Len():
		return r.convert()
	}
	r.row = 0
	if r.batch, err = r.batches.next(r.life); err != io.EOF {
		return nil, err
	}
	if r.skipping() {
		return nil, changed(fmt.Sprintf("the endpoint has %d rows, and %d are stored", r.at.Row, r.stored.Row))
	}
	r.batches, r.at = nil, cursor{Endpoints: r.at.Endpoints, Endpoint: r.at.Endpoint + 1, Earlier: r.at.Earlier + r.at.Row}
	return nil, nil
}

func (r *reader) convert() (records []sources.Record, err error) {
	for size := int64(0); r.row < r.batch.Len() && size < driver.PieceBytes; r.row++ {
		record, err := r.batch.Record(r.row)
		if err != nil {
			return nil, driver.Blocked(fmt.Errorf("the batch that begins at row %d: %w", r.at.Row-int64(r.row)+1, err))
		}
		skip := r.skipping()
		r.at.advance(record.Value)
		switch {
		case !skip:
			origin := fmt.Appendf(nil, "endpoint %d, row %d", r.at.Endpoint+1, r.at.Row)
			record.Headers = append(record.Headers, sources.Header{Key: sources.HeaderOrigin, Value: origin})
			records, size = append(records, record), size+record.Size()
		case !r.skipping() && r.at != r.stored:
			return nil, changed(fmt.Sprintf("the endpoint's first %d rows differ from those that are stored", r.stored.Row))
		}
	}
	return records, nil
}

func (r *reader) Close() error {
	r.stop()
	return r.client.close()
}

// Pinned implements driver.Pinner: an interrupted endpoint is read again from its start.
func (*download) Pinned() bool { return true }
