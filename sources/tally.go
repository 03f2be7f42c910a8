package sources

// Tallied is implemented by a Source that reads files, and by a driver.Origin that does.
// `twgd run --once` reports the counts.
type Tallied interface {
	// Tally returns the counts so far, or false if the source keeps none. It is safe for concurrent
	// use. With Deps.Once, the counts are final once Finite.Finished reports true.
	Tally() (Tally, bool)
}

// Tally counts the files of a source since this process opened it.
type Tally struct {
	// Selected files exist and are to be read, whether this process or an earlier one has read them.
	Selected int64 `json:"selected"`
	// Read files have given this process at least one record.
	Read int64 `json:"read"`
	// Ignored files exist, but the configuration, their extension or a hidden name leaves them out.
	Ignored int64 `json:"ignored"`
	// Skipped files were passed over by this process, wholly or in part, and recorded as a gap.
	Skipped int64 `json:"skipped"`
	// Replaced files were read again from their start, so that their earlier rows are repeated.
	Replaced int64 `json:"replaced"`

	// FirstIgnored and FirstSkipped name one such file and the reason, as in "a.txt: unknown extension".
	FirstIgnored string `json:"first_ignored,omitempty"`
	FirstSkipped string `json:"first_skipped,omitempty"`

	// Unfilled is a warning that names the declared columns that some file has only in another letter case.
	// It is also set by a source that keeps no counts.
	Unfilled string `json:"unfilled_columns,omitempty"`
}
