package catalog

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// Change identifies one change of a table.
type Change struct {
	Commit pgoutput.LSN
	Number int64 // among the table's changes in that commit, from 1
}

// maxPeeked limits the messages that the server collects for LastChanges, unless one transaction has more.
const maxPeeked = 1_000_000

// LastChanges returns each table's last change before a position, among those that a slot has not confirmed. It
// reads a temporary copy of the slot, which stays as it is and may be in use. It needs an ordinary connection.
func (db *DB) LastChanges(ctx context.Context, slot, publication string, before pgoutput.LSN) (_ map[uint32]Change, err error) {
	name := literal(fmt.Sprintf("twgd_audit_%d", db.Conn.PID()))
	if err := db.Exec(ctx, "SELECT pg_copy_logical_replication_slot("+literal(slot)+", "+name+", true)"); err != nil {
		return nil, fmt.Errorf("copying the replication slot: %w", err)
	}
	const binaryFormat = 1
	rows := db.Conn.ExecParams(ctx, fmt.Sprintf(`SELECT CASE get_byte(data, 0) WHEN ascii('T') THEN data ELSE substr(data, 1, 9) END
		FROM pg_logical_slot_peek_binary_changes(%s, '%s', %d, 'proto_version', '1', 'publication_names', %s)`,
		name, before, maxPeeked, literal(Identifier(publication))), nil, nil, nil, []int16{binaryFormat})
	last, messages := map[uint32]Change{}, 0
	for commit := pgoutput.LSN(0); rows.NextRow(); messages++ {
		m := rows.Values()[0]
		if len(m) == 9 && m[0] == 'B' {
			commit = pgoutput.LSN(binary.BigEndian.Uint64(m[1:]))
		}
		for oid := range slices.Chunk(changedTables(m), 4) {
			if table := binary.BigEndian.Uint32(oid); commit < before && last[table].Commit == commit {
				last[table] = Change{commit, last[table].Number + 1}
			} else if commit < before {
				last[table] = Change{commit, 1}
			}
		}
	}
	if _, err := rows.Close(); err != nil { // an error drops temporary slots
		return nil, fmt.Errorf("reading a copy of the replication slot: %w", err)
	}
	if err = db.Exec(ctx, "SELECT pg_drop_replication_slot("+name+")"); err == nil && messages >= maxPeeked {
		err = errors.New("the replication slot has too many unconfirmed changes")
	}
	return last, err
}

// changedTables returns the OIDs in a message of pgoutput that changes rows, with four bytes each.
func changedTables(message []byte) []byte {
	switch {
	case len(message) < 6:
		return nil
	case message[0] == 'I' || message[0] == 'U' || message[0] == 'D':
		return message[1:5]
	case message[0] == 'T':
		return message[6 : 6+(len(message)-6)&^3]
	}
	return nil
}
