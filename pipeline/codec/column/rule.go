package column

import "time"

// Number returns the type of an inferred JSON number that may be whole in one record and have a
// fraction in the next. It holds every 64-bit integer and 18 decimal places.
func Number() Type { return Type{Kind: Decimal, Precision: MaxPrecision, Scale: 18} }

// Conversion holds the options of a declared column: how to read values that have no single meaning
// in its type. The zero value accepts only exact, unambiguous values.
type Conversion struct {
	// Epoch is the unit of numbers that count from 1970-01-01 UTC. If it is 0, a number is not a time.
	Epoch time.Duration
	// Zone is assumed for timestamps without an offset. If it is nil, they are rejected.
	Zone *time.Location
	// Round applies to digits beyond the column's scale, or beyond microseconds.
	Round Rounding
	// EmptyIsNull reads the empty string as null.
	EmptyIsNull bool
	// CodesAreNumbers reads 007 and +49 as numbers, even if a sample of the column had none of them.
	CodesAreNumbers bool
	// DateOrder applies to dates that end with their year. If it is 0, they are rejected.
	DateOrder DateOrder
}

// DateOrder says what 01/02/2026 means.
type DateOrder uint8

const (
	DayFirst   DateOrder = iota + 1 // 1 February
	MonthFirst                      // 2 January
)

// Rounding selects what happens to digits that a column cannot store.
type Rounding uint8

const (
	RoundNever   Rounding = iota // the value does not fit
	RoundNearest                 // halves round away from zero; for times, to the later microsecond
	RoundDown                    // the digits are truncated
	RoundNoise                   // for integers and decimals: RoundNearest if the digits are an error of floating-point arithmetic, and otherwise RoundNever
)
