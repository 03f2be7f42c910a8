package pipeline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/termtext"
)

// warningsTimeout limits how long Warnings waits for raw.
const warningsTimeout = 10 * time.Second

// Warnings describes the declared columns that have no effect. It reads the stored columns in raw.
func (s *Config) Warnings(ctx context.Context) (out []string) {
	if len(s.Decode.Value.Columns) == 0 || MustExist(s.Raw.To, "raw") != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	var found []string
	raw, err := objstore.Open(ctx, string(s.Raw.To), objstore.Options{})
	if err == nil {
		found, err = s.Decode.Ineffective(ctx, raw, s.Name)
		err = errors.Join(err, raw.Close())
	}
	for _, text := range found {
		out = append(out, fmt.Sprintf("stream %s: %s; the declaration has no effect until you run `twgd columns retype`", s.Name, termtext.Line(text)))
	}
	if err != nil {
		out = append(out, fmt.Sprintf("stream %s: declared columns were not compared with existing ones: %s", s.Name, objstore.Describe(err)))
	}
	return out
}
