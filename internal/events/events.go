// Package events keeps what has happened on a node, for people who ask later: the lines of its log from
// warnings on, and those that are marked. It survives a restart.
package events

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"
)

// Key marks a line of the log as an event although it is no warning: log.Info("…", events.Key, true). The
// log itself does not show it.
const Key = "event"

// Event is one line of the log, or several equal ones.
type Event struct {
	Time  time.Time         `json:"time"`            // of the last one
	Since *time.Time        `json:"since,omitempty"` // of the first one, if there were several
	Count int               `json:"count"`
	Level string            `json:"level"` // INFO, WARN, ERROR
	Text  string            `json:"text"`
	About map[string]string `json:"about,omitempty"` // stream, sink, error and whatever else the line has
	Node  string            `json:"node,omitempty"`
	Nodes []string          `json:"nodes,omitempty"` // all that have logged it, if they are several; Node was the last

	// Tables has the sorted names of the tables that the lines were about, if they are several. About has the last one.
	Tables []string `json:"tables,omitempty"`
}

const (
	most = 500 // events that are kept
	// again is how long a line may be absent to count as the same event when it comes again, and between
	// as long as something else happened to its subject meanwhile: a sink that comes and goes.
	again   = 10 * time.Minute
	between = time.Minute
	// recent is how many events are looked at for an equal one.
	recent    = 200
	saveEvery = 5 * time.Second
)

// Log holds events. It is safe for concurrent use.
type Log struct {
	path string

	mu    sync.Mutex
	all   []Event // the newest last
	dirty bool
	wake  chan struct{} // an event was added
	told  func(Event)   // gets new events; nil: nobody does
}

// Open reads the events of earlier processes. A file that cannot be read counts as empty, since nothing
// depends on it.
func Open(path string) *Log {
	l := &Log{path: path, wake: make(chan struct{}, 1)}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		slog.Debug("cannot read saved events", "error", err)
	}
	for line := range bytes.Lines(text) {
		var e Event
		if json.Unmarshal(line, &e) == nil {
			l.all = append(l.all, e)
		}
	}
	return l
}

// List returns the events, the newest first.
func (l *Log) List() []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := slices.Clone(l.all)
	slices.Reverse(out)
	return out
}

// Run writes new events to the file until ctx ends.
func (l *Log) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.wake:
		}
		select {
		case <-ctx.Done():
		case <-time.After(saveEvery):
		}
		l.Save()
	}
}

// Save writes new events to the file.
func (l *Log) Save() {
	l.mu.Lock()
	dirty, all := l.dirty, slices.Clone(l.all)
	l.dirty = false
	l.mu.Unlock()
	if !dirty {
		return
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	for i := range all {
		_ = e.Encode(&all[i]) // texts, numbers and times
	}
	err := os.WriteFile(l.path+".new", text.Bytes(), 0o644)
	if err == nil {
		err = os.Rename(l.path+".new", l.path)
	}
	if err != nil {
		l.mu.Lock()
		l.dirty = true // the next call tries again
		l.mu.Unlock()
		slog.Debug("cannot save events", "error", err) // a full disk is told by who needs it
	}
}

// add keeps an event, or counts it with an equal one.
func (l *Log) add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = true
	within := again
	for i := len(l.all) - 1; i >= max(0, len(l.all)-recent); i-- {
		was := l.all[i]
		if was.subject() != e.subject() {
			continue
		}
		if was.same(&e) && e.Time.Sub(was.Time) < within {
			e.Count, e.Since = was.Count+1, cmp.Or(was.Since, &was.Time)
			e.addTables(&was)
			l.all = slices.Delete(l.all, i, i+1)
			break
		}
		within = between
	}
	if l.told != nil && e.Count == 1 {
		l.told(e)
	}
	l.all = append(l.all, e)
	if len(l.all) > most {
		l.all = slices.Delete(l.all, 0, len(l.all)-most)
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// same tells whether two events say the same of one subject. Errors and counts may differ.
func (e *Event) same(o *Event) bool {
	return e.Text == o.Text && e.About["state"] == o.About["state"] && e.About["columns"] == o.About["columns"] && e.About["key"] == o.About["key"] &&
		e.About["field"] == o.About["field"]
}

// tables returns the tables that an event is about.
func (e *Event) tables() []string {
	if name := e.About["table"]; name != "" && len(e.Tables) == 0 {
		return []string{name}
	}
	return e.Tables
}

// addTables adds the tables of an equal event. It replaces the list, which earlier callers of List may still read.
func (e *Event) addTables(other *Event) {
	all := slices.Concat(e.tables(), other.tables())
	slices.Sort(all)
	all = slices.Compact(all)
	if len(all) > 1 {
		e.Tables = all
	}
}

func (e *Event) subject() [4]string {
	return [4]string{e.About["stream"], e.About["sink"], e.About["topic"], e.About["partition"]}
}

// Handler passes lines on to next, and keeps those that are events.
func (l *Log) Handler(next slog.Handler) slog.Handler { return handler{l, next, nil} }

type handler struct {
	log   *Log
	next  slog.Handler
	about map[string]string // of With
}

// Enabled implements slog.Handler.
func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo || h.next.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	marked := false
	r.Attrs(func(a slog.Attr) bool {
		marked = isMark(a)
		return !marked
	})
	shown := r
	if marked {
		shown = slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
		r.Attrs(func(a slog.Attr) bool {
			if !isMark(a) {
				shown.AddAttrs(a)
			}
			return true
		})
	}
	if marked || r.Level >= slog.LevelWarn {
		e := Event{Time: r.Time.UTC().Truncate(time.Millisecond), Count: 1, Level: r.Level.String(), Text: r.Message, About: maps.Clone(h.about)}
		shown.Attrs(func(a slog.Attr) bool {
			e.About = with(e.About, a)
			return true
		})
		h.log.add(e)
	}
	if !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, shown)
}

func isMark(a slog.Attr) bool { return a.Key == Key && a.Value.Kind() == slog.KindBool }

// longest bounds a text, such as the stack of a bug.
const longest = 1000

func with(about map[string]string, a slog.Attr) map[string]string {
	if about == nil {
		about = map[string]string{}
	}
	text := a.Value.Resolve().String()
	about[a.Key] = text[:min(len(text), longest)]
	return about
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	about := maps.Clone(h.about)
	for _, a := range attrs {
		about = with(about, a)
	}
	return handler{h.log, h.next.WithAttrs(attrs), about}
}

// WithGroup implements slog.Handler. The log has no groups.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.log, h.next.WithGroup(name), h.about}
}
