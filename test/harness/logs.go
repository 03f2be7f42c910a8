package harness

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/avro/ocf"
)

// owners is the newest entry of <stream>/owners, as docs/internals/formats/raw.md describes it.
type owners struct {
	Partitions []struct {
		Topic      string `json:"topic"`
		TopicID    string `json:"topic_id"`
		Partition  int32  `json:"partition"`
		Generation int32  `json:"generation"`
		Logs       []struct {
			Log  string `json:"log"`
			Term int64  `json:"term"`
			From int64  `json:"from"`
		} `json:"logs"`
	} `json:"partitions"`
}

// path returns T/P of a partition.
func (o *owners) path(place int) string {
	p := o.Partitions[place]
	path := fmt.Sprintf("%s~%s/%d", p.Topic, p.TopicID[:8], p.Partition)
	if p.Generation > 0 {
		path += fmt.Sprintf(".%d", p.Generation)
	}
	return path
}

// counts reports whether a commit in a log counts for its partition.
func (o *owners) counts(c *logCommit) bool {
	if c.place >= len(o.Partitions) {
		return false
	}
	logs := o.Partitions[c.place].Logs
	for i, l := range logs {
		if l.Log == c.log && l.Term == c.term && l.From <= c.first && (i+1 == len(logs) || c.first < logs[i+1].From) {
			return true
		}
	}
	return false
}

// logCommit is a block of an object of a log.
type logCommit struct {
	log         string
	place       int
	term, first int64
	entries     []entry
}

// columns reads a table in the metadata: base64 of longs, each minus that of the row before.
func columns(text []byte, width int) (rows [][]int64, err error) {
	b, err := base64.RawStdEncoding.DecodeString(string(text))
	if err != nil {
		return nil, err
	}
	last := make([]int64, width)
	for len(b) > 0 {
		row := slices.Clone(last)
		for i := range row {
			v, n := binary.Varint(b)
			if n <= 0 {
				return nil, errors.New("a table ends in the middle of a number")
			}
			row[i], b = row[i]+v, b[n:]
		}
		rows, last = append(rows, row), row
	}
	return rows, nil
}

// readLogs reads raw of several processes: segments first, and from where they end what counts in logs.
func readLogs(dir string) (map[string]*Chain, error) {
	entries, err := filepath.Glob(filepath.Join(dir, "owners", "*.json"))
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	body, err := os.ReadFile(slices.Min(entries))
	if err != nil {
		return nil, err
	}
	var table owners
	if err := json.Unmarshal(body, &table); err != nil {
		return nil, err
	}
	commits, err := readObjects(dir)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(commits, func(a, b *logCommit) int { return cmp.Compare(a.first, b.first) })
	chains := map[string]*Chain{}
	for place, p := range table.Partitions {
		c := &Chain{Path: table.path(place), First: -1, Next: -1}
		if err := c.readSegments(filepath.Join(dir, c.Path, "segments"), p.Partition); err != nil {
			return nil, fmt.Errorf("raw %s: %w", c.Path, err)
		}
		for _, l := range commits {
			if l.place != place || !table.counts(l) || l.first < c.Next {
				continue
			}
			for _, e := range l.entries {
				if err := c.add(e, p.Partition); err != nil {
					return nil, fmt.Errorf("raw %s, log %s: %w", c.Path, l.log, err)
				}
			}
		}
		chains[c.Path] = c
	}
	return chains, nil
}

func (c *Chain) readSegments(dir string, partition int32) (err error) {
	if c.Files, err = filepath.Glob(filepath.Join(dir, "*.avro")); err != nil {
		return err
	}
	slices.Sort(c.Files)
	slices.Reverse(c.Files) // names begin with the newest
	for _, path := range c.Files {
		if err := c.read(path, strings.Split(filepath.Base(path), "-")[1], partition); err != nil {
			return fmt.Errorf("%s: %w", filepath.Base(path), err)
		}
	}
	return nil
}

// readObjects reads the commits of all logs.
func readObjects(dir string) (all []*logCommit, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, "logs", "*", "*.avro"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		some, err := readObject(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, some...)
	}
	return all, nil
}

func readObject(path string) (all []*logCommit, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	r, err := ocf.NewReader(f)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	blocks, err := columns(r.Metadata()["twgd.blocks"], 7)
	if err != nil {
		return nil, err
	}
	for _, b := range blocks {
		c := &logCommit{log: filepath.Base(filepath.Dir(path)), place: int(b[0]), term: b[1], first: b[2]}
		for kind := ""; kind != "cursor"; {
			var e entry
			if err := r.Decode(&e); err != nil {
				return nil, err
			}
			kind, c.entries = e.Kind, append(c.entries, e)
		}
		if e := c.entries[len(c.entries)-1]; e.Offset != b[2] || e.Mark.Next != b[3] {
			return nil, fmt.Errorf("the header says [%d, %d), the cursor [%d, %d)", b[2], b[3], e.Offset, e.Mark.Next)
		}
		all = append(all, c)
	}
	if err := r.Decode(new(entry)); !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("something follows the last block: %w", err)
	}
	return all, nil
}

// commitsIn counts the commits in an object of a log. Some objects have only notes.
func commitsIn(object io.Reader) (int, error) {
	r, err := ocf.NewReader(object)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	rows, err := columns(r.Metadata()["twgd.blocks"], 7)
	return len(rows), err
}

// logEnds returns where the partitions of a log end, by their place in the table of owners.
func logEnds(object io.Reader) (map[int]int64, error) {
	r, err := ocf.NewReader(object)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	rows, err := columns(r.Metadata()["twgd.ends"], 10)
	ends := map[int]int64{}
	for _, row := range rows {
		ends[int(row[0])] = row[3]
	}
	return ends, err
}
