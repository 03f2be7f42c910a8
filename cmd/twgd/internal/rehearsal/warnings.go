package rehearsal

import (
	"context"
	"log/slog"
	"slices"
	"sync"
)

// warnings is a slog.Handler that collects the errors which a node survives, such as a refusal to delete a file.
type warnings struct {
	mu    sync.Mutex
	texts []string
}

// maxWarnings limits those of one step, since retries name other files each time.
const maxWarnings = 3

func (w *warnings) add(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.texts) < maxWarnings && !slices.Contains(w.texts, text) {
		w.texts = append(w.texts, text)
	}
}

// take returns the warnings since the last call.
func (w *warnings) take() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	texts := w.texts
	w.texts = nil
	return texts
}

func (w *warnings) Enabled(_ context.Context, level slog.Level) bool { return level >= slog.LevelWarn }
func (w *warnings) WithAttrs([]slog.Attr) slog.Handler               { return w }
func (w *warnings) WithGroup(string) slog.Handler                    { return w }

func (w *warnings) Handle(_ context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "error" {
			w.add(r.Message + ": " + a.Value.String())
		}
	}
	return nil
}
