package events

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// String is the event as a sentence: orders, sink db: the sink does not take rows: connection refused.
func (e *Event) String() string {
	var at []string
	for _, k := range []string{"stream", "sink", "topic", "partition"} {
		if v := e.About[k]; v != "" {
			at = append(at, k+" "+v)
		}
	}
	if tables := describeTables(e.tables()); tables != "" {
		at = append(at, tables)
	}
	text := e.Text
	if len(at) > 0 {
		text = strings.Join(at, ", ") + ": " + text
	}
	for _, k := range []string{"key", "field", "reason", "error", "columns"} {
		if v := e.About[k]; v != "" {
			text += ": " + v
		}
	}
	return text
}

// describeTables names a few tables, and counts many.
func describeTables(names []string) string {
	switch {
	case len(names) == 0:
		return ""
	case len(names) == 1:
		return "table " + names[0]
	case len(names) <= 3:
		return "tables " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("%d tables, including %s", len(names), names[0])
}

const (
	mostWaiting = 100 // events that wait for the webhook; beyond it the oldest are dropped
	postFor     = 10 * time.Second
)

// tries are the pauses after which an event is sent again.
var tries = []time.Duration{time.Second, 10 * time.Second, time.Minute}

// Webhook returns what sends each new event to a URL until ctx ends. Events that are counted with an
// earlier one are not sent again.
func (l *Log) Webhook(to, node string, format Format, log *slog.Logger) (run func(ctx context.Context)) {
	events := make(chan Event, mostWaiting)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.told = func(e Event) {
		for {
			select {
			case events <- e:
				return
			default:
			}
			select {
			case <-events:
			default:
			}
		}
	}
	return func(ctx context.Context) {
		for {
			select {
			case <-ctx.Done():
				return
			case e := <-events:
				e.Node = node
				post(ctx, to, format, &e, log)
			}
		}
	}
}

// post tries to send an event. The log has no warning if it fails, since that would be the next event.
func post(ctx context.Context, to string, format Format, e *Event, log *slog.Logger) {
	body, err := format.encode(e)
	for i := 0; err == nil; i++ {
		fault := send(ctx, to, body)
		if fault == nil {
			return
		}
		if i == len(tries) {
			log.Info("failed to deliver an event to node.webhook", "error", fault)
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(tries[i]):
		}
	}
}

// client follows no redirect: another host would learn the URL, which is a secret.
var client = &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}

func send(ctx context.Context, to string, body []byte) error {
	ctx, cancel := context.WithTimeout(ctx, postFor)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, to, bytes.NewReader(body))
	if err != nil {
		return bare(err)
	}
	r.Header.Set("Content-Type", "application/json")
	answer, err := client.Do(r)
	if err != nil {
		return bare(err)
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(answer.Body, 1<<16)) // so that the connection is used again
	if answer.StatusCode >= 300 {
		return fmt.Errorf("HTTP %s", answer.Status)
	}
	return nil
}

// bare removes the URL, which holds the secret of a webhook.
func bare(err error) error {
	if e, ok := err.(*url.Error); ok {
		return e.Err
	}
	return err
}
