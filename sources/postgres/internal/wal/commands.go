// Package wal speaks PostgreSQL's streaming replication protocol on a connection with replication=database.
package wal

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/stream-arrow/twgd/sources/postgres/internal/pgoutput"
)

// System identifies a server's log.
type System struct {
	ID       string // the same on a primary and its standbys
	Timeline int
	Flushed  pgoutput.LSN
}

// command returns the only row of a command's result, which has at least the given number of columns.
func command(ctx context.Context, c *pgconn.PgConn, text string, columns int) ([][]byte, error) {
	name, _, _ := strings.Cut(text, " ")
	results, err := c.Exec(ctx, text).ReadAll()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if len(results) == 0 || len(results[0].Rows) != 1 || len(results[0].Rows[0]) < columns {
		return nil, fmt.Errorf("%s: unexpected result", name)
	}
	return results[0].Rows[0], nil
}

// Identify asks the server who it is.
func Identify(ctx context.Context, c *pgconn.PgConn) (s System, err error) {
	row, err := command(ctx, c, "IDENTIFY_SYSTEM", 3)
	if err != nil {
		return s, err
	}
	s.ID = string(row[0])
	if s.Timeline, err = strconv.Atoi(string(row[1])); err == nil {
		s.Flushed, err = pgoutput.ParseLSN(string(row[2]))
	}
	return s, err
}

// History returns the position at which each ancestor of a timeline was left.
func History(ctx context.Context, c *pgconn.PgConn, timeline int) (map[int]pgoutput.LSN, error) {
	row, err := command(ctx, c, "TIMELINE_HISTORY "+strconv.Itoa(timeline), 2)
	if err != nil {
		return nil, err
	}
	switches := map[int]pgoutput.LSN{}
	for line := range strings.Lines(string(row[1])) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		ancestor, err := strconv.Atoi(fields[0])
		if err == nil {
			switches[ancestor], err = pgoutput.ParseLSN(fields[1])
		}
		if err != nil {
			return nil, fmt.Errorf("the history of timeline %d: %w", timeline, err)
		}
	}
	return switches, nil
}

// CreateSlot creates a permanent slot, and returns its position. It waits for the running transactions to
// end. failover needs PostgreSQL 17.
func CreateSlot(ctx context.Context, c *pgconn.PgConn, name string, failover bool) (pgoutput.LSN, error) {
	if failover {
		return createSlot(ctx, c, name, "LOGICAL pgoutput (SNAPSHOT 'nothing', FAILOVER)")
	}
	return createSlot(ctx, c, name, "LOGICAL pgoutput NOEXPORT_SNAPSHOT")
}

func createSlot(ctx context.Context, c *pgconn.PgConn, name, options string) (pgoutput.LSN, error) {
	row, err := command(ctx, c, "CREATE_REPLICATION_SLOT "+identifier(name)+" "+options, 2)
	if err != nil {
		return 0, err
	}
	return pgoutput.ParseLSN(string(row[1]))
}

// DropSlot drops a slot that is not in use.
func DropSlot(ctx context.Context, c *pgconn.PgConn, name string) error {
	return c.Exec(ctx, "DROP_REPLICATION_SLOT "+identifier(name)).Close()
}

// BeginSnapshot starts a read-only transaction that sees exactly the commits before the returned position. It
// needs a free slot for a moment, and waits for the running transactions to end.
func BeginSnapshot(ctx context.Context, c *pgconn.PgConn) (pgoutput.LSN, error) {
	if err := c.Exec(ctx, "BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").Close(); err != nil {
		return 0, err
	}
	name := fmt.Sprintf("twgd_snapshot_%d", c.PID())
	point, err := createSlot(ctx, c, name, "TEMPORARY LOGICAL pgoutput USE_SNAPSHOT")
	if err != nil {
		return 0, err
	}
	return point, DropSlot(ctx, c, name)
}

func identifier(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
