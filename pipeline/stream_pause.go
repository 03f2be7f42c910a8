package pipeline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
)

// A sink is paused while a marker exists beside raw, which every node can read without a quorum.
// docs/formats/paused.md describes it.

func pausedFolder(stream string) string { return stream + "/_paused/" }

type pauseMarker struct {
	Version int       `json:"version"`
	Paused  time.Time `json:"paused"`
}

// SetSinkPaused pauses or resumes a sink on all nodes, each of which notices within PausePoll.
// Repeating it changes nothing.
func (s *RawReader) SetSinkPaused(ctx context.Context, sink string, paused bool) error {
	key := pausedFolder(s.Config.Name) + sink + ".json"
	if !paused {
		return s.Bucket.Delete(ctx, key)
	}
	if _, err := s.Bucket.Read(ctx, key); !errors.Is(err, objstore.ErrNotFound) {
		return err
	}
	body, err := json.Marshal(pauseMarker{Version: 1, Paused: time.Now().UTC().Truncate(time.Second)})
	if err != nil {
		return err
	}
	return s.Bucket.Replace(ctx, key, append(body, '\n'))
}

// pausedSinks returns since when each paused sink is paused. A corrupt marker still pauses.
func pausedSinks(ctx context.Context, bucket objstore.Bucket, stream string) (map[string]time.Time, error) {
	entries, err := bucket.List(ctx, pausedFolder(stream), "", 0)
	if err != nil {
		return nil, err
	}
	since := map[string]time.Time{}
	for _, e := range entries {
		sink, ok := strings.CutSuffix(path.Base(e.Key), ".json")
		if !ok {
			continue
		}
		body, err := bucket.Read(ctx, e.Key)
		if errors.Is(err, objstore.ErrNotFound) {
			continue
		} else if err != nil {
			return nil, err
		}
		var marker pauseMarker
		if json.Unmarshal(body, &marker) != nil || marker.Paused.IsZero() {
			marker.Paused = time.Now()
		}
		since[sink] = marker.Paused
	}
	return since, nil
}

// PausePoll is the interval at which a node looks for paused sinks on object storage.
const PausePoll = 30 * time.Second

// applyPauses passes the markers on to the lanes.
func (s *Stream) applyPauses(ctx context.Context, o *openStream) error {
	ctx, cancel := context.WithTimeout(ctx, PausePoll)
	defer cancel()
	o.pausing.Lock() // an older listing must not overwrite a newer one
	defer o.pausing.Unlock()
	since, err := pausedSinks(ctx, o.bucket, s.cfg.Name)
	if err != nil {
		return fmt.Errorf("looking for paused sinks: %w", err)
	}
	for _, l := range o.lanes {
		switch at := since[l.Name()]; {
		case !l.SetPaused(at):
		case at.IsZero():
			s.log.Info("sink resumed", "sink", l.Name(), "event", true)
		default:
			s.log.Info("sink paused", "sink", l.Name(), "event", true)
		}
	}
	return nil
}

// followPauses applies the markers until ctx ends. While they cannot be read, each sink keeps its state.
func (s *Stream) followPauses(ctx context.Context, o *openStream) {
	every := PausePoll
	if _, local := o.bucket.Local(); local {
		every = time.Second
	}
	for sleep(ctx, every) == nil {
		if err := s.applyPauses(ctx, o); err != nil && ctx.Err() == nil {
			s.log.Debug("the paused sinks were not refreshed", "error", err)
		}
	}
}

// SyncPauses applies pauses and resumptions now. settled is false while a paused sink still has a write in
// progress. A stream that is not open reads the markers before it writes anything.
func (s *Stream) SyncPauses(ctx context.Context) (settled bool, err error) {
	o, why := s.state()
	if o == nil || why.state == "stopped" {
		return why.state != "", nil // one that is opening may have read them already
	}
	if err := s.applyPauses(ctx, o); err != nil {
		return false, err
	}
	for _, l := range o.lanes {
		if paused, quiet := l.Paused(); paused && !quiet {
			return false, nil
		}
	}
	return true, nil
}
