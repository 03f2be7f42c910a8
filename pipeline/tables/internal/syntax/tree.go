// Package syntax parses the SQL of derived tables. It knows no columns, types or functions.
package syntax

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Limits of one query or rule.
const (
	MaxText       = 64 << 10
	MaxNesting    = 64
	MaxTerms      = 4096
	MaxQueries    = 16 // that read each other, by with or after from
	MaxSubqueries = 8  // of expressions, inside each other
)

// Pos is a place in a query. Both numbers count from 1, and columns count characters.
type Pos struct{ Line, Column int }

// Error is a mistake in a query.
type Error struct {
	Pos
	Text string
}

func (e *Error) Error() string {
	return fmt.Sprintf("line %d, column %d: %s", e.Line, e.Column, e.Text)
}

// Fail ends parsing or type checking with an error. The entry point must defer Catch.
func Fail(pos Pos, format string, args ...any) { panic(&Error{pos, fmt.Sprintf(format, args...)}) }

// Catch stores the error of Fail.
func Catch(err *error) {
	switch e := recover().(type) {
	case nil:
	case *Error:
		*err = e
	default:
		panic(e)
	}
}

// Quote quotes a part of a query for a message.
func Quote(s string) string { return strconv.Quote(fmt.Sprintf("%.60s", s)) }

// Kind is the kind of a Node.
type Kind uint8

// Kinds, with the fields that they use.
const (
	Null      Kind = iota
	Bool           // Text is true or false
	Number         // Text
	String         // Text
	Name           // Text, Quoted
	Field          // Args[0].Text
	Call           // Text(Args), for functions and operators
	Cast           // Args[0] as Type; Text is cast or try_cast
	Case           // Args are conditions and results in turn, then the else value
	CaseOf         // like Case, after the value that is compared
	Star           // all columns, or Args[0].*
	Subquery       // Query; Text is empty for its value, or exists, array, or in with the operand Args[0]
	Aggregate      // Text(Args); Query has its distinct, its order by, and its filter as Where
	Lookup         // Text; only the Source of a Join
)

// Names of calls that have a syntax of their own.
const (
	Array = "array []" // array[Args]
	Any   = "op any"   // Args[0] op any (Args[2]), where Args[1] is a String with the operator
	All   = "op all"   // like Any
)

// Node is an expression.
type Node struct {
	Kind   Kind
	Pos    Pos
	Text   string
	Quoted bool
	Args   []*Node
	Type   TypeName
	Query  *Select
}

// TypeName is a type as written, such as numeric(12,2).
type TypeName struct {
	Name string
	Args []int
	List bool // as in text[]
	Pos  Pos
}

// IsOperator reports whether a call is written without its name before parentheses.
func IsOperator(name string) bool {
	return strings.ContainsAny(name, " +-*/%<=>|~#?@^&") || slices.Contains([]string{"and", "or", "not", "in", "between", "like", "ilike"}, name)
}
