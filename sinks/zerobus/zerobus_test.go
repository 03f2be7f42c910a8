package zerobus

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/sinktest"
	"github.com/stream-arrow/twgd/test/flightlab"
)

func configFor(z *flightlab.Zerobus) *Config {
	return &Config{Endpoint: z.Endpoint, Workspace: z.Workspace, Table: flightlab.Table, ClientID: flightlab.ClientID, ClientSecret: flightlab.ClientSecret}
}

func start(t *testing.T, q flightlab.Quirks) (*flightlab.Zerobus, sinks.Sink) {
	z := flightlab.StartZerobus(t)
	z.Behave(q)
	return z, flightlab.NewSink(t, configFor(z), sinks.Deps{})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectOffsets(t *testing.T, z *flightlab.Zerobus, want ...int64) {
	t.Helper()
	var got []int64
	for _, r := range z.Rows(t, flightlab.Written) {
		got = append(got, r.Record.Offset)
	}
	if !slices.Equal(got, want) {
		t.Errorf("stored the offsets %v, want %v", got, want)
	}
}

func TestConformance(t *testing.T) {
	sinktest.Run(t, func(t *testing.T) sinktest.Fixture {
		z := flightlab.StartZerobus(t)
		return z.Fixture("orders", configFor(z))
	})
}

func TestDerivedTables(t *testing.T) {
	sinktest.RunDerived(t, func(t *testing.T) sinktest.DerivedFixture {
		z := flightlab.StartZerobus(t)
		c := configFor(z)
		c.Rows = "typed"
		return z.DerivedFixture("orders", c, maxMessage)
	})
}

func TestStreamAndTokenAreReusedUntilRevoked(t *testing.T) {
	z, sink := start(t, flightlab.Quirks{})
	must(t, sink.Open(t.Context()))
	for i := range int64(6) {
		if i == 3 {
			z.Revoke()
		}
		must(t, flightlab.Write(t, sink, i, nil))
	}
	expectOffsets(t, z, 0, 1, 2, 3, 4, 5)
	if requests, streams := z.Seen(); len(requests) != 2 || streams != 2 {
		t.Errorf("%d tokens and %d streams, want 2 of each", len(requests), streams)
	}
}

func TestRotationResendsOnlyUnacknowledgedBatches(t *testing.T) {
	z, sink := start(t, flightlab.Quirks{RotateAfter: 2})
	must(t, flightlab.Write(t, sink, 0, slices.Repeat([][]byte{make([]byte, 600_000)}, 5)...))
	must(t, flightlab.Write(t, sink, 5, nil))
	must(t, flightlab.Write(t, sink, 6, nil))
	expectOffsets(t, z, 0, 1, 2, 3, 4, 5, 6)
}

func TestReceiptNeedsExactlyTheSentRows(t *testing.T) {
	for short, want := range map[int64]string{1: "before it had acknowledged all rows", -1: "only 3 were sent"} {
		_, sink := start(t, flightlab.Quirks{RowsShort: short})
		if err := flightlab.Write(t, sink, 0, nil, nil, nil); err == nil || sinks.KindOf(err) != sinks.Retry || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a retry with %q", err, want)
		}
	}
}

func TestRefusals(t *testing.T) {
	z := flightlab.StartZerobus(t)
	z.Behave(flightlab.Quirks{Columns: []string{"_twg_record_id"}})
	const statement = "`orders` (`_twg_record_id` BINARY, `__kafka_topic` STRING, `__kafka_partition` INT, `__kafka_offset` BIGINT, `__kafka_timestamp` TIMESTAMP, " +
		"`__kafka_timestamp_type` INT, `__kafka_leader_epoch` INT, `__kafka_producer_id` BIGINT, `__kafka_producer_epoch` INT, " +
		"`__kafka_headers` ARRAY<STRUCT<`key`: STRING, `value`: BINARY>>, `__kafka_key` BINARY, `__kafka_value` BINARY)"
	for _, c := range []struct {
		change       func(*Config)
		reason, logs string
	}{
		{func(c *Config) { c.ClientSecret = "hunter2" }, "invalid_client", ""},
		{func(c *Config) { c.Table = "a.b.orders" }, "create the table", "CREATE TABLE `a`.`b`." + statement},
		{func(c *Config) {}, "field __kafka_topic does not match", statement},
	} {
		var log bytes.Buffer
		config := configFor(z)
		c.change(config)
		err := flightlab.NewSink(t, config, sinks.Deps{Log: slog.New(slog.NewTextHandler(&log, nil))}).Open(t.Context())
		if sinks.KindOf(err) != sinks.Blocked || !strings.Contains(err.Error(), c.reason) || strings.Contains(err.Error(), "hunter2") || !strings.Contains(log.String(), c.logs) {
			t.Errorf("got %v and the log %q, want %q and %q", err, &log, c.reason, c.logs)
		}
	}
}

func TestAddresses(t *testing.T) {
	for address, valid := range map[string]bool{
		"https://1.zerobus.example.com": true, "https://example.com:8443/": true, "http://127.0.0.1:1": true,
		"http://example.com": false, "example.com": false, "https://example.com/?o=1": false, "https://u:p@example.com": false,
	} {
		problems := 0
		(&Config{Endpoint: address, Workspace: address}).Check(func(_, _, _ string) { problems++ })
		if valid && problems != 0 || !valid && problems != 2 {
			t.Errorf("%s: %d problems", address, problems)
		}
	}
}

func FuzzAcknowledge(f *testing.F) {
	for _, seed := range []string{`{"ack_up_to_offset":0,"ack_up_to_records":7}`, `{"ack_up_to_records":11}`, `{"ack_up_to_records":-1}`, `{"close_stream_duration_ms":5}`, `null`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, metadata []byte) {
		before := progress{sent: 10, acked: 5}
		p := before
		if err := p.acknowledge(metadata); p.acked < 5 || p.acked > 10 || p.closingAfter < 0 || err != nil && p != before {
			t.Errorf("%+v, %v", p, err)
		}
	})
}
