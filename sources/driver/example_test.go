package driver_test

import (
	"context"
	"fmt"
	"log"
	"strconv"

	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
)

// Counter is both the options and the Origin of a source that counts up to a limit.
type Counter struct {
	driver.Defaults
	To int `yaml:"to" default:"1000" min:"1" doc:"Number of records."`
}

func (c *Counter) Describe() sources.Description {
	return sources.Description{Traits: sources.Traits{Kind: "counter", Replayable: true}, Position: sources.PositionInRaw}
}

// Probe has no connection to test.
func (c *Counter) Probe(context.Context) error { return nil }

func (c *Counter) New(deps sources.Deps) (sources.Source, error) {
	return driver.New(c, driver.Options{Traits: c.Describe().Traits, Leased: true}, deps), nil
}

func (c *Counter) Logs(context.Context) ([]driver.Log, error) {
	return []driver.Log{{Topic: "numbers"}}, nil
}

func (c *Counter) Open(_ context.Context, _ driver.Log, start driver.Start) (_ driver.Reader, err error) {
	r := &counterReader{to: c.To}
	if start.Cursor != "" {
		r.next, err = strconv.Atoi(start.Cursor)
	}
	return r, driver.Permanent(err)
}

type counterReader struct {
	driver.Defaults
	next, to int
	ended    bool
}

func (r *counterReader) Read(ctx context.Context) (piece driver.Piece, err error) {
	if r.ended {
		<-ctx.Done()
		return piece, ctx.Err()
	}
	for ; r.next < r.to && len(piece.Records) < 100; r.next++ {
		piece.Records = append(piece.Records, sources.Record{Value: fmt.Appendf(nil, `{"n":%d}`, r.next)})
	}
	r.ended = r.next >= r.to
	piece.Cursor, piece.End = strconv.Itoa(r.next), r.ended
	return piece, nil
}

// A program passes the options to AddSource of package app. This example takes the place of twgd, and
// restarts the source after two records were stored.
func Example() {
	var options sources.Config = &Counter{To: 5}
	source, err := options.New(sources.Deps{})
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	defer source.Close(ctx)
	stored := func(context.Context, sources.Partition, func(context.Context) (int64, error)) (sources.Start, error) {
		return sources.Start{Next: 2, Cursor: "2", Stored: true, LeaderEpoch: -1}, nil
	}
	if err := source.Open(ctx, stored); err != nil {
		log.Fatal(err)
	}
	for {
		event, err := source.Next(ctx)
		if err != nil {
			log.Fatal(err)
		}
		if polled, ok := event.(sources.Polled); ok {
			for _, b := range polled.Batches {
				for _, r := range b.Records {
					fmt.Printf("%v offset %d: %s\n", b.Partition, r.Offset, r.Value)
				}
				fmt.Println("cursor:", b.Cursor)
				b.Release()
			}
			return
		}
	}

	// Output:
	// numbers/0 offset 2: {"n":2}
	// numbers/0 offset 3: {"n":3}
	// numbers/0 offset 4: {"n":4}
	// cursor: 5
}
