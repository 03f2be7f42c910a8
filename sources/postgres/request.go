package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/sources"
)

// requestFolder has one object for each request of `twgd source copy`. It holds the table's name, or allTables.
const requestFolder = "copy/"

// allTables also replaces the slot if the stream cannot continue with it.
const allTables = "*"

// RequestCopy implements sources.Copier.
func (c *Config) RequestCopy(ctx context.Context, store sources.Store, table string) error {
	m, err := readMark(ctx, store)
	switch {
	case err != nil:
		return err
	case table == "":
		table = allTables
	case m == nil:
		return errors.New("the stream has not read any table yet")
	case m.Tables[table].OID == 0:
		return fmt.Errorf("the stream does not read a table %s; it reads %s", table, strings.Join(slices.Sorted(maps.Keys(m.Tables)), ", "))
	}
	return store.Create(ctx, requestFolder+rand.Text(), []byte(table))
}

// readRequests returns the names of the open requests, and their tables.
func readRequests(ctx context.Context, store sources.Store) (names, tables []string, err error) {
	if names, err = store.List(ctx, requestFolder); err != nil {
		return nil, nil, err
	}
	for _, name := range names {
		table, err := store.Read(ctx, name)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, err
		}
		tables = append(tables, string(table))
	}
	return names, tables, nil
}
