//go:build e2e

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"

	"github.com/coder/websocket"
)

const webPage = 1000 // records

// measureWeb is a REST API and a WebSocket feed into a local raw, each beside a client that discards.
func measureWeb(ctx context.Context, b *bench) error {
	values, random := make([][]byte, b.records), rand.NewChaCha8([32]byte{})
	text := make([]byte, max(b.valueSize-24, 0)/2)
	for i := range values {
		random.Read(text)
		values[i] = fmt.Appendf(nil, `{"id":%7d,"text":"%x"}`, i, text)
	}
	server := httptest.NewServer(webHandler(values))
	defer server.Close()
	feed := "ws" + strings.TrimPrefix(server.URL, "http") + "/feed"
	for _, kind := range []struct {
		name, source string
		discard      func() error
	}{
		{"REST", fmt.Sprintf("rest: {url: %q}", server.URL), func() error { return discardPages(ctx, server.URL, len(values)) }},
		{"WebSocket", fmt.Sprintf("websocket: {url: %q, accept_loss: true}", feed), func() error { return discardFeed(ctx, feed, len(values)) }},
	} {
		var twgd, bare costs
		for range b.runs {
			err := b.inScratch(func(dir string) error {
				n, err := startNode(ctx, b.twgd, dir, fmt.Sprintf("  - {name: bench, source: {%s}, raw: {to: \"file://%s/raw\"}}\n", kind.source, dir), nil)
				if err != nil {
					return err
				}
				own, err := n.finish(ctx, "twg_raw_records_total", len(values))
				other, bareErr := measure(kind.discard)
				twgd, bare = append(twgd, own), append(bare, other)
				return errors.Join(err, bareErr)
			})
			if err != nil {
				return err
			}
		}
		n := len(values)
		b.report.add(kind.name+": twgd", "records/s", twgd.perSecond(n))
		b.report.add(kind.name+": twgd, with its start and stop", "records/CPU-s", twgd.perCPUSecond(n))
		b.report.add(kind.name+": rate of twgd / bare client", "ratio", ratios(twgd.perSecond(n), bare.perSecond(n)), aim{AtLeast: 0.5})
	}
	return nil
}

// webHandler serves the values as linked pages, and as messages at /feed.
func webHandler(values [][]byte) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		from, _ := strconv.Atoi(r.FormValue("from"))
		to := min(from+webPage, len(values))
		if to < len(values) {
			w.Header().Set("Link", fmt.Sprintf("</?from=%d>; rel=next", to))
		}
		fmt.Fprintf(w, "[%s]", bytes.Join(values[from:to], []byte(",")))
	})
	mux.HandleFunc("/feed", func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer ws.CloseNow()
		open := ws.CloseRead(context.Background())
		for i := 0; i < len(values) && err == nil; i++ {
			err = ws.Write(context.Background(), websocket.MessageText, values[i])
		}
		<-open.Done()
	})
	return mux
}

// discardPages splits each page into its records.
func discardPages(ctx context.Context, url string, records int) error {
	for from := 0; from < records; from += webPage {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprint(url, "/?from=", from), nil)
		if err != nil {
			return err
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		var page []json.RawMessage
		if err := errors.Join(json.NewDecoder(response.Body).Decode(&page), response.Body.Close()); err != nil {
			return err
		}
	}
	return nil
}

func discardFeed(ctx context.Context, url string, records int) error {
	ws, _, err := websocket.Dial(ctx, url, nil)
	if err != nil {
		return err
	}
	defer ws.CloseNow()
	ws.SetReadLimit(-1)
	for i := 0; i < records && err == nil; i++ {
		_, _, err = ws.Read(context.Background())
	}
	return err
}
