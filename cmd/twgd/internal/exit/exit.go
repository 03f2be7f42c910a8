// Package exit defines the exit codes of twgd, and the error that carries one.
package exit

// Exit codes, as docs/reference/commands.md lists them.
const (
	Done       = 0
	Failed     = 1 // failed while working
	Usage      = 2 // usage or configuration
	Audit      = 3 // audit found something unaccounted for, or forget has left rows
	Damaged    = 4 // damaged data
	Refused    = 5 // refused because it would be unsafe
	Incomplete = 6 // a check found no problem, but could not be completed
)

// Error is an error with the program's exit code. Its text is printed unless it is empty.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// With attaches an exit code to err. It returns nil if err is nil.
func With(code int, err error) error {
	if err == nil {
		return nil
	}
	return &Error{code, err}
}
