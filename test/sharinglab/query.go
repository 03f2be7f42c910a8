package sharinglab

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

type query struct {
	Version, StartingVersion, EndingVersion *int
	MaxFiles                                int
	PageToken                               string
}

type responseLine struct {
	Protocol *Protocol   `json:"protocol,omitempty"`
	Metadata *Metadata   `json:"metaData,omitempty"`
	File     *sharedFile `json:"file,omitempty"`
	Add      *sharedFile `json:"add,omitempty"`
	Remove   *sharedFile `json:"remove,omitempty"`
	End      *endStream  `json:"endStreamAction,omitempty"`
}

type sharedFile struct {
	URL             string             `json:"url"`
	ID              string             `json:"id"`
	Size            int64              `json:"size"`
	PartitionValues map[string]*string `json:"partitionValues"`
	Stats           string             `json:"stats,omitempty"`
	Version         *int               `json:"version,omitempty"`
}

type endStream struct {
	NextPageToken string `json:"nextPageToken,omitempty"`
}

func (s *Server) share(f *File, version *int) *sharedFile {
	sum := sha256.Sum256([]byte(f.Path))
	return &sharedFile{s.sign(f), fmt.Sprintf("%x", sum[:16]), f.Size, f.PartitionValues, f.Stats, version}
}

func (s *Server) serveQuery(w http.ResponseWriter, r *http.Request, l log) {
	var q query
	err := json.NewDecoder(r.Body).Decode(&q)
	latest, skip, b := len(l)-1, 0, s.behavior
	if q.PageToken != "" {
		_, err = fmt.Sscan(q.PageToken, &latest, &skip)
	}
	s.counts.Queries++
	first := *cmp.Or(q.Version, q.StartingVersion, &latest)
	last := *cmp.Or(q.EndingVersion, &latest)
	switch {
	case err != nil || first > last || last > latest:
		refuse(w, http.StatusBadRequest, "INVALID_PARAMETER_VALUE", "The request is invalid.")
		return
	case b.NoHistory && cmp.Or(q.Version, q.StartingVersion) != nil:
		refuse(w, http.StatusBadRequest, "INVALID_PARAMETER_VALUE", "History sharing is not enabled.")
		return
	case first < b.Oldest:
		refuse(w, http.StatusBadRequest, "INVALID_PARAMETER_VALUE", fmt.Sprintf("The earliest version is %d.", b.Oldest))
		return
	case b.IgnoreEnd:
		last = latest
	}
	table, lines := l.at(first), []responseLine(nil)
	if q.StartingVersion == nil {
		for _, path := range slices.Sorted(maps.Keys(table.files)) {
			lines = append(lines, responseLine{File: s.share(table.files[path], q.Version)})
		}
	} else {
		table.metadata.Version, lines = &first, s.changes(l, first, last)
		table.protocol = l.at(last).protocol
	}
	slices.Reverse(lines) // the protocol promises no order
	respond(w, first, table, s.page(w, r, q, lines[skip:], func(n int) string { return fmt.Sprint(latest, skip+n) }))
}

// changes omits compactions, as the protocol requires.
func (s *Server) changes(l log, first, last int) (lines []responseLine) {
	for v := first; v <= last; v++ {
		for _, a := range l[v] {
			switch {
			case a.Add != nil && a.Add.DataChange:
				lines = append(lines, responseLine{Add: s.share(a.Add, &v)})
			case a.Remove != nil && a.Remove.DataChange:
				lines = append(lines, responseLine{Remove: s.share(a.Remove, &v)})
			case a.Metadata != nil && v > first:
				a.Metadata.Version = &v
				lines = append(lines, responseLine{Metadata: a.Metadata})
			}
		}
	}
	return lines
}

// page returns the lines of one response. token names the page after n lines.
func (s *Server) page(w http.ResponseWriter, r *http.Request, q query, lines []responseLine, token func(n int) string) []responseLine {
	b := s.behavior
	asked := strings.Contains(strings.ToLower(r.Header.Get("Delta-Sharing-Capabilities")), "includeendstreamaction=true")
	if b.Plain || !asked && q.MaxFiles == 0 {
		return lines
	}
	if asked {
		w.Header().Set("Delta-Sharing-Capabilities", "responseformat=parquet;includeEndStreamAction=true")
	}
	end := new(endStream)
	if size := min(q.MaxFiles, cmp.Or(b.PageSize, q.MaxFiles)); size > 0 && len(lines) > size {
		lines, end.NextPageToken = lines[:size], token(size)
	}
	if b.TruncateEvery > 0 && s.counts.Queries%b.TruncateEvery == 0 {
		s.counts.Truncated++
		return lines[:max(len(lines)-1, 0)]
	}
	return append(lines, responseLine{End: end})
}

func respond(w http.ResponseWriter, version int, table snapshot, lines []responseLine) {
	if table.protocol.MinReaderVersion > 1 {
		refuse(w, http.StatusBadRequest, "INVALID_PARAMETER_VALUE", "DS_UNSUPPORTED_DELTA_TABLE_FEATURES: the table needs responseformat=delta.")
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson; charset=utf-8")
	w.Header().Set("Delta-Table-Version", fmt.Sprint(version))
	for _, line := range append([]responseLine{{Protocol: &table.protocol}, {Metadata: &table.metadata}}, lines...) {
		json.NewEncoder(w).Encode(line)
	}
}
