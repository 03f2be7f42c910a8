package change

// Class says what a finding means for the reports about its table.
type Class string

// The classes, the worst first.
const (
	// Damage means that the table differs from what twgd has committed. It withdraws the table's completeness time.
	Damage Class = "damage"
	// Loss means that records or deletes never reached the table. It keeps that time from advancing.
	Loss Class = "loss"
	// Doubt means that the table may be wrong. It is a warning.
	Doubt Class = "doubt"
)

// Classes lists the classes, the worst first.
var Classes = []Class{Damage, Loss, Doubt}

// Remedy is the way in which a finding ends.
type Remedy int

// The remedies. A user can also accept any finding that no rewrite repairs.
const (
	ByAudit   Remedy = iota // an audit shows the details, and passes once the user has corrected them
	ByRewrite               // `twgd apply` writes the rows again
	ByBackup                // raw no longer has the records, so only a backup of the table has the rows
	ByResend                // the producer must send something again
	ByMask                  // `twgd apply --allow-loss` masks the stored values
)

// Kind describes one kind of finding.
type Kind struct {
	Class   Class
	Remedy  Remedy
	Symptom string // a clause for users
	// OfSource means that only a comparison with the source finds it.
	OfSource bool
}

// The kinds that code outside the audit refers to.
const (
	Lost             = "lost"
	RowsMissing      = "rows_missing"
	RowsExtra        = "rows_extra"
	Unreadable       = "unreadable"
	Unsound          = "unsound"
	OldRowsMissing   = "old_rows_missing"
	OldRowsAbsent    = "old_rows_absent"
	OldRowsWrong     = "old_rows_wrong"
	StartedLate      = "started_late"
	RolledBack       = "rolled_back"
	Unmasked         = "unmasked"
	LogCorrupt       = "findings_corrupt"
	Unlogged         = "audit_failed" // stands for a verdict whose findings are not in the log
	Gap              = "gap"          // stands for a marker of lost records
	TombstonesMissed = "tombstones_missed"
	SnapshotRepeated = "snapshot_repeated"
	TablesEmptied    = "tables_emptied"
)

// Unrepaired is the kind with which an audit repeats a finding of the log.
const Unrepaired = "unrepaired"

// Kinds has the kinds of findings that decide the standing of a table. Those that an audit reports have its names. The
// audit's other kinds are faults, such as a backlog, which only its verdict has.
var Kinds = map[string]Kind{
	Lost:           {Class: Damage, Remedy: ByRewrite, Symptom: "rows are missing"},
	RowsMissing:    {Class: Damage, Remedy: ByRewrite, Symptom: "rows are missing"},
	RowsExtra:      {Class: Damage, Remedy: ByRewrite, Symptom: "there are extra rows"},
	"value":        {Class: Damage, Remedy: ByRewrite, Symptom: "values differ from raw"},
	Unreadable:     {Class: Damage, Remedy: ByRewrite, Symptom: "rows are unreadable"},
	"uncounted":    {Class: Damage, Remedy: ByRewrite, Symptom: "rows are unreadable"},
	Unsound:        {Class: Damage, Remedy: ByRewrite, Symptom: "a part of it is missing or corrupt"},
	Unlogged:       {Class: Damage, Remedy: ByRewrite, Symptom: "an audit has found missing or changed rows"},
	OldRowsMissing: {Class: Damage, Remedy: ByBackup, Symptom: "rows that are older than raw are missing or unreadable"},
	OldRowsWrong:   {Class: Damage, Remedy: ByBackup, Symptom: "rows differed from raw or were unreadable, and were not repaired before raw deleted their records"},
	OldRowsAbsent:  {Class: Doubt, Remedy: ByBackup, Symptom: "its file was replaced, as by TRUNCATE, and it has no row that is older than raw"},
	RolledBack:     {Class: Damage, Remedy: ByRewrite, Symptom: "a rollback has undone its last rebuild, and with it any mask"},
	Unmasked:       {Class: Damage, Remedy: ByMask, Symptom: "after a rollback, rows that are older than raw may have unmasked values again"},
	StartedLate:    {Class: Doubt, Remedy: ByResend, Symptom: "it lacks the keys whose latest record raw had already deleted"},
	LogCorrupt:     {Class: Damage, Remedy: ByAudit, Symptom: "the log of findings is corrupt, so damage may have been forgotten"},

	"source_missing": {Class: Damage, Remedy: ByAudit, Symptom: "records of the source are missing", OfSource: true},
	"source_changed": {Class: Damage, Remedy: ByAudit, Symptom: "values differ from the source", OfSource: true},
	"source_extra":   {Class: Damage, Remedy: ByAudit, Symptom: "there are records that the source does not have", OfSource: true},

	Gap:              {Class: Loss, Remedy: ByResend, Symptom: "records are lost"},
	TombstonesMissed: {Class: Doubt, Remedy: ByResend, Symptom: "deletes may have been missed", OfSource: true},
	SnapshotRepeated: {Class: Doubt, Remedy: ByAudit, Symptom: "the source has sent another snapshot, which may lack older rows"},
	TablesEmptied:    {Class: Loss, Remedy: ByResend, Symptom: "a truncate or a snapshot of one source table has removed the rows of others"},
}

// IsLogged reports whether the log stores an audit's findings of a kind.
func IsLogged(kind string) bool {
	_, known := Kinds[kind]
	return known && kind != Gap
}

// KindOf describes a kind. One that a later release has added counts as damage.
func KindOf(name string) Kind {
	if k, known := Kinds[name]; known {
		return k
	}
	return Kind{Class: Damage, Remedy: ByAudit, Symptom: "there is a finding of the kind " + name}
}
