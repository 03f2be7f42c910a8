package sourcetable

// MaxNamed is the most differences that all results together name.
const MaxNamed = 1000

// Kind is the way in which a key differs.
type Kind uint8

// The kinds of differences.
const (
	Missing Kind = iota // only the source has the row, or has it more often
	Extra               // only the replica has the row, or has it more often
	Changed             // a column has another value
)

// Difference is a key, or a column of a key, that differs from the source.
type Difference struct {
	Kind           Kind
	Key            string // such as id=7
	Column         string // with Changed
	Source, Stored string // the values, with Changed
}

// Class groups the differences that are counted together.
type Class struct {
	Kind   Kind
	Column string
}

// Result is the comparison of one table with one replica, or with raw.
type Result struct {
	Table    string
	Sink     string // empty for raw
	Position string // in the source's log
	Err      error  // why the table was not completely compared

	// Unapplied names what a replica lacks if none of its rows could be used, so that all were taken from raw.
	Unapplied string

	Rows    int64 // of the source that were compared
	Bridged int64 // among them, those with changes that the replica had not received yet

	Keys   int64 // that differ
	Named  []Difference
	Counts map[Class]int64 // of all differences

	Erased      int64    // keys that differ because of forget
	MayBeErased int64    // the most keys that can differ because of forget without being recognized
	Expired     int64    // rows of the source that are older than raw, wholly or in part
	Uncopied    int64    // rows of the source that are missing from a table that was never copied
	Foreign     int64    // rows of the replica that no record has written
	Kept        int64    // rows that the replica has kept because of deletes: ignore
	Outlived    int64    // rows that only the target has, of a table with keep_expired
	Generated   []string // see sources.Table
	Unknown     int64    // rows with a value that could not be determined
	Omitted     []string // columns for which a user's table has no place
}

// count records a difference without its key and values.
func (r *Result) count(d Difference) {
	if r.Counts == nil {
		r.Counts = map[Class]int64{}
	}
	r.Counts[Class{d.Kind, d.Column}]++
}

func (r *Result) add(d Difference) {
	if r.count(d); len(r.Named) < MaxNamed {
		r.Named = append(r.Named, d)
	}
}
