package coverage

import "encoding/json"

const commitVersion = 1

// Commit identifies the snapshot that has last stated a sink's coverage. It is stored apart from the
// coverage, which releases that do not know it can therefore still read and replace.
type Commit struct {
	Version  int    `json:"version"`
	Table    string `json:"table_uuid"`
	Hash     string `json:"coverage_hash"`
	Snapshot int64  `json:"snapshot_id"`
	// First is at most the sequence number of the sink's first snapshot.
	First int64 `json:"first_sequence_number"`
}

// String returns the stored form.
func (c Commit) String() string {
	c.Version = commitVersion
	text, _ := json.Marshal(c) // cannot fail
	return string(text)
}

// ParseCommit reads what String has written for this table. For any other text, including none, it
// returns a Commit that proves nothing.
func ParseCommit(text, table string) (c Commit) {
	if json.Unmarshal([]byte(text), &c) != nil || c.Version != commitVersion || c.Table != table {
		return Commit{Version: commitVersion, Table: table, First: 1}
	}
	return c
}
