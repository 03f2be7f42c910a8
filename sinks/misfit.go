package sinks

// Misfit counts the values of one top-level field that did not reach a column of their own.
type Misfit struct {
	Topic, Field string
	Values       int64
	// Dropped is true if the sink stored the values nowhere, and false if they are in the column _extra.
	Dropped bool
	// Query is empty unless a derived table has used the column in place of the values. Dropped is then true.
	Query QueryOutcome
}

// QueryOutcome describes how a query or a rule has treated a misfit.
type QueryOutcome string

// The outcomes of a misfit in a query.
const (
	ReadAsNull     QueryOutcome = "null"     // the record's rows were computed, or filtered out, as if it were null
	RecordRejected QueryOutcome = "rejected" // the record was rejected
)
