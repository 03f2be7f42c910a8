// Package result checks the values that WebAssembly functions and sidecars return, and appends them to a
// column. Each function either appends a value, or appends nothing and returns a cause that does not quote it.
package result

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/numeric"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// The years 1 to 9999 in days since 1970, and a day in microseconds.
const (
	firstDay = -719162
	lastDay  = 2932896
	day      = 86400e6
)

var errYears = errors.New("the result is outside the years 1 to 9999")

// Int appends a boolean, an integer, a date, a time or a timestamp.
func Int(to *column.Column, n int64) error {
	switch kind := to.Type().Kind; {
	case kind == column.Bool:
		to.AppendBool(n != 0)
	case kind == column.Int32 && n != int64(int32(n)):
		return errors.New("the result is out of range for type integer")
	case kind == column.Date && (n < firstDay || n > lastDay):
		return errYears
	case kind == column.Int32 || kind == column.Date:
		to.AppendInt32(int32(n))
	case kind == column.Time && (n < 0 || n >= day):
		return errors.New("the result is not a time of day")
	case (kind == column.Timestamp || kind == column.LocalTimestamp) && (n < firstDay*day || n >= (lastDay+1)*day):
		return errYears
	default:
		to.AppendInt64(n)
	}
	return nil
}

// Float appends a real or a double. All NaNs become the same one.
func Float(to *column.Column, x float64) {
	if math.IsNaN(x) {
		x = math.NaN()
	}
	if to.Type().Kind == column.Float32 {
		to.AppendFloat32(float32(x))
	} else {
		to.AppendFloat64(x)
	}
}

// Bytes appends a copy of text, JSON, bytes, the 16 bytes of a UUID, or the digits of a numeric.
func Bytes(to *column.Column, b []byte) error {
	switch t := to.Type(); {
	case len(b) > sql.MaxValue:
		return fmt.Errorf("the result exceeds %d MiB", sql.MaxValue>>20)
	case t.Kind == column.Decimal || t.Numeric:
		return number(to, b)
	case t.Kind == column.UUID && len(b) != 16:
		return errors.New("the result does not have the 16 bytes of a uuid")
	case t.Kind == column.UUID:
		to.AppendUUID([16]byte(b))
	case t.Kind != column.Bytes && (!utf8.Valid(b) || bytes.IndexByte(b, 0) >= 0):
		return errors.New("the result is not UTF-8, or contains a zero byte")
	case t.Kind == column.JSON && !json.Valid(b):
		return errors.New("the result is not valid JSON")
	default:
		to.AppendBytes(b)
	}
	return nil
}

func number(to *column.Column, digits []byte) error {
	t := to.Type()
	v, err := numeric.Parse(string(digits))
	if err != nil {
		return errors.New("the result is not a valid numeric")
	}
	if t.Numeric {
		to.AppendBytes(v.Append(nil))
		return nil
	}
	v, err = v.Round(int64(t.Scale), numeric.Nearest)
	d, ok := v.Decimal(t.Precision, t.Scale)
	if err != nil || !ok {
		return errors.New("the result is out of range for type " + sql.TypeName(t))
	}
	to.AppendDecimal(d)
	return nil
}

// MaxMessage is the length at which Message cuts.
const MaxMessage = 200

// Message returns a function's own error message as one short printable line.
func Message(b []byte) string {
	line, _, _ := bytes.Cut(b[:min(len(b), MaxMessage)], []byte("\n"))
	text := strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, string(line))
	if text == "" {
		return "it failed without a message"
	}
	return text
}
