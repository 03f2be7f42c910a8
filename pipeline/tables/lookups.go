package tables

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"weak"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/table/infer"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/lookup"
	"github.com/stream-arrow/twgd/pipeline/tables/internal/sql"
)

// LookupConfig is a small reference file that a stream's queries can join.
type LookupConfig struct {
	Name    string            `yaml:"name" required:"set the lookup name" pattern:"^[a-z_][a-z0-9_]{0,62}$" form:"up to 63 of a-z, 0-9 and _, not starting with a digit" example:"countries" doc:"Name in queries, after join."`
	File    string            `yaml:"file" pernode:"true" required:"set the path of the file" example:"countries.csv" doc:"CSV, Parquet or JSON Lines file of up to 16 MiB. It is read at a start or a reload, and its rows are stored with the plan."`
	Key     []string          `yaml:"key" required:"list the columns that identify a row" example:"[code]" doc:"Columns that identify a row. A join compares each of them with a value of the record."`
	Columns map[string]string `yaml:"columns" example:"#{code: text}" doc:"Types of columns, as in decode.value.columns. The others get the types that their values or the file suggest."`

	content func() (*lookupContent, error) // see ReadWith
}

// TableReader reads all rows of a file, as files.ReadTable does.
type TableReader func(name string, data []byte, textColumns []string, maxRows, maxBytes int) (*infer.Table, error)

// lookupContent is the stored form of a lookup.
type lookupContent struct {
	body []byte
	hash string
}

// ReadWith sets the reader of the file. The file is read once, when it is first needed, for c and its later copies.
// A file that is refused is read again at the next use.
func (c *LookupConfig) ReadWith(read TableReader) {
	own := *c
	var mu sync.Mutex
	var content *lookupContent
	c.content = func() (*lookupContent, error) {
		mu.Lock()
		defer mu.Unlock()
		if content != nil {
			return content, nil
		}
		body, err := own.convert(read)
		if err != nil {
			return nil, fmt.Errorf("lookup %s: %s: %w", own.Name, own.File, err)
		}
		content = &lookupContent{body, contentHash(body)}
		return content, nil
	}
}

func (c *LookupConfig) convert(read TableReader) ([]byte, error) {
	file, err := os.Open(c.File)
	if err != nil {
		return nil, errors.Unwrap(err) // without the path
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, lookup.MaxFile+1))
	if err != nil {
		return nil, err
	} else if len(data) > lookup.MaxFile {
		return nil, fmt.Errorf("the file is larger than %d MiB; join a larger table in the sink's database, or ask a sidecar", lookup.MaxFile>>20)
	}
	var textColumns []string
	for name, declared := range c.Columns {
		if t, _ := lookup.ParseType(declared); t.Kind == column.Text {
			textColumns = append(textColumns, name)
		}
	}
	t, err := read(c.File, data, textColumns, lookup.MaxRows, lookup.MaxStored)
	if err != nil {
		return nil, err
	}
	return lookup.Convert(t, c.Key, c.Columns)
}

// Digest returns a hash of the lookup's key, columns and rows, or the reason why its file is refused.
func (c *LookupConfig) Digest() (string, error) {
	if c.content == nil {
		return "", fmt.Errorf("lookup %s has no reader; call ReadWith", c.Name)
	}
	content, err := c.content()
	if err != nil {
		return "", err
	}
	return content.hash, nil
}

// MaxLookups limits the lookups of a stream.
const MaxLookups = 16

func (d Definitions) lookupNames() []string {
	return namesOf(d.Lookups, func(l LookupConfig) string { return l.Name })
}

func (d Definitions) checkLookups(report config.Report) {
	if len(d.Lookups) > MaxLookups {
		report("lookups", "", fmt.Sprintf("a stream may have %d lookups, and has %d", MaxLookups, len(d.Lookups)))
	}
	for i, l := range d.Lookups {
		key := fmt.Sprintf("lookups[%d].", i)
		if l.Name != "" && (d.isStream(l.Name) || slices.Contains(d.Names(), l.Name) || slices.Index(d.lookupNames(), l.Name) < i) {
			report(key+"name", "", "the stream, a table or another lookup already has this name")
		}
		if l.Key != nil && (len(l.Key) == 0 || len(slices.Compact(slices.Sorted(slices.Values(l.Key)))) < len(l.Key)) {
			report(key+"key", "", "list at least one column, and each only once")
		}
		for name, declared := range l.Columns {
			if _, err := lookup.ParseType(declared); err != nil {
				report(key+"columns."+name, "", err.Error())
			}
		}
	}
}

// checkJoins returns the mistake of a query that joins something other than a lookup.
func (d Definitions) checkJoins(q *sql.Query) *sql.Error {
	for _, name := range q.Lookups() {
		switch near := config.Near(name, d.lookupNames()); {
		case near == name:
		case d.isStream(name) || slices.Contains(d.Names(), name):
			return q.LookupError(name, "streams and tables cannot be joined, because a row must depend on its own record only; "+
				"join them in the sink's database, or declare a small file in lookups")
		case near != "":
			return q.LookupError(name, fmt.Sprintf("unknown lookup %s; did you mean %s?", config.Quote(name), near))
		case len(d.Lookups) > 0:
			return q.LookupError(name, fmt.Sprintf("unknown lookup %s; there are: %s", config.Quote(name), strings.Join(d.lookupNames(), ", ")))
		default:
			return q.LookupError(name, fmt.Sprintf("unknown lookup %s; only a small file can be joined, which the stream declares: "+
				"lookups: [{name: %.63s, file: FILE.csv, key: [COLUMN]}]", config.Quote(name), name))
		}
	}
	return nil
}

// storedLookup is what a plan records of a lookup.
type storedLookup struct {
	Name    string `json:"name"`
	Content string `json:"content"` // the SHA-256 of its stored form
}

// describeLookups returns the configured lookups that a query joins, for a plan. It reads their files.
func (g *Graph) describeLookups(q *sql.Query) (all []storedLookup, err error) {
	for _, name := range q.Lookups() {
		l := &g.Lookups[slices.Index(g.lookupNames(), name)]
		hash, err := l.Digest()
		if err != nil {
			return nil, err
		}
		content, _ := l.content() // Digest has succeeded
		g.lookups.bodies.Store(hash, content.body)
		all = append(all, storedLookup{name, hash})
	}
	return all, nil
}

// lookups has what a graph has read and opened.
type lookups struct {
	bodies sync.Map // hash → []byte, of the configured lookups

	mu sync.Mutex
	// opened does not keep a lookup in memory, because a stream may have had many versions of a file.
	opened map[storedLookup]weak.Pointer[sql.Lookup]
}

func (g *Graph) lookupKey(hash string) string { return g.Stream + "/_plans/lookups/" + hash + ".jsonl" }

// storeLookup stores beside raw what openLookup needs after the file has changed, or on another node.
func (g *Graph) storeLookup(ctx context.Context, l storedLookup) error {
	body, configured := g.lookups.bodies.Load(l.Content)
	if !configured {
		return nil
	}
	if _, _, err := objstore.Once(ctx, g.bucket, g.lookupKey(l.Content), body.([]byte)); err != nil {
		return fmt.Errorf("storing lookup %s: %w", l.Name, err)
	}
	return nil
}

// openLookup returns a configured or a stored lookup. Workers share it.
func (g *Graph) openLookup(ctx context.Context, l storedLookup) (*sql.Lookup, error) {
	g.lookups.mu.Lock()
	opened := g.lookups.opened[l].Value()
	g.lookups.mu.Unlock()
	if opened != nil {
		return opened, nil
	}
	body, err := g.content(ctx, &g.lookups.bodies, l.Content, g.lookupKey(l.Content))
	if err != nil {
		return nil, err
	}
	g.lookups.mu.Lock()
	defer g.lookups.mu.Unlock()
	if opened = g.lookups.opened[l].Value(); opened != nil {
		return opened, nil
	}
	if opened, err = lookup.Open(l.Name, body); err != nil {
		return nil, blocked("%s cannot be used: %w", g.lookupKey(l.Content), err)
	}
	if g.lookups.opened == nil {
		g.lookups.opened = map[storedLookup]weak.Pointer[sql.Lookup]{}
	}
	g.lookups.opened[l] = weak.Make(opened)
	return opened, nil
}

// lookupsOf opens the lookups that a node joins.
func (g *Graph) lookupsOf(ctx context.Context, n node) (out []*sql.Lookup, err error) {
	for _, l := range n.Lookups {
		opened, err := g.openLookup(ctx, l)
		if err != nil {
			return nil, fmt.Errorf("lookup %s: %w", l.Name, err)
		}
		out = append(out, opened)
	}
	return out, nil
}
