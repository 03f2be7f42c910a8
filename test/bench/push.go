//go:build e2e

package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// pushRequests is how many requests each client sends.
const pushRequests = 300

// measurePush times requests to the HTTP source, each with one record and an Idempotency-Key. A
// response means that the record is durable in a local raw.
func measurePush(ctx context.Context, b *bench) error {
	for _, clients := range []int{1, 16} {
		var medians, tails []float64
		for range b.runs {
			err := b.inScratch(func(dir string) error {
				millis, err := b.push(ctx, dir, clients)
				if err == nil {
					medians, tails = append(medians, median(millis)), append(tails, percentile(millis, 99))
				}
				return err
			})
			if err != nil {
				return err
			}
		}
		b.report.add(fmt.Sprintf("HTTP response, %d at a time, median", clients), "ms", medians, aim{AtMost: 20})
		b.report.add(fmt.Sprintf("HTTP response, %d at a time, 99th percentile", clients), "ms", tails)
	}
	return nil
}

func (b *bench) push(ctx context.Context, dir string, clients int) ([]float64, error) {
	address, err := freeAddress()
	if err != nil {
		return nil, err
	}
	n, err := startNode(ctx, b.twgd, dir, fmt.Sprintf("  - {name: bench, source: {http: {listen: %q}}, raw: {to: \"file://%s/raw\"}}\n", address, dir), nil)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: clients}}
	defer client.CloseIdleConnections()
	body := fmt.Sprintf(`{"text":%q}`, strings.Repeat("x", b.valueSize))
	for post(ctx, client, address, body) != nil { // the node may be ready before its source listens
		if err := n.sleep(ctx, 50*time.Millisecond); err != nil {
			return nil, errors.Join(err, n.kill())
		}
	}
	millis, errs := make([][]float64, clients), make([]error, clients)
	var running sync.WaitGroup
	for c := range clients {
		running.Go(func() {
			for errs[c] == nil && len(millis[c]) < pushRequests {
				began := time.Now()
				errs[c] = post(ctx, client, address, body)
				millis[c] = append(millis[c], time.Since(began).Seconds()*1000)
			}
		})
	}
	running.Wait()
	_, err = n.stop()
	return slices.Concat(millis...), errors.Join(append(errs, err)...)
}

func post(ctx context.Context, client *http.Client, address, body string) error {
	return postRecords(ctx, client, address, body, 1)
}

// postRecords is post for a body with several records.
func postRecords(ctx context.Context, client *http.Client, address, body string, records int) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {rand.Text()}}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err == nil && !strings.Contains(string(text), fmt.Sprintf(`"stored":%d,`, records)) {
		err = fmt.Errorf("POST: %s: %s", response.Status, text)
	}
	return err
}
