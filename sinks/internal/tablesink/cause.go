package tablesink

// Cause keeps an error available to errors.Is without repeating its text, which may show a signed URL.
type Cause struct {
	Text string
	Err  error
}

func (c Cause) Error() string { return c.Text }
func (c Cause) Unwrap() error { return c.Err }
