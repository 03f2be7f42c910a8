package ability

import "context"

type doubtsKey struct{}

// WithDoubts returns a context under which sinks.RowChecker.CheckRows passes to note what may be a mistake, although
// later records could resolve it.
func WithDoubts(ctx context.Context, note func(text string)) context.Context {
	return context.WithValue(ctx, doubtsKey{}, note)
}

// NoteDoubt calls the function of WithDoubts, if there is one.
func NoteDoubt(ctx context.Context, text string) {
	if note, ok := ctx.Value(doubtsKey{}).(func(string)); ok {
		note(text)
	}
}
