package audit

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/sinks/raw"
)

// checkpoint is stored beside raw, and lists the segments of a chain that an audit has read, so that
// the next one reads only those that are new or have changed. It never includes the last segment,
// which may still grow.
type checkpoint struct {
	Version  int       `json:"version"`
	Topic    string    `json:"topic"`
	TopicID  string    `json:"topic_id"`
	Segments []section `json:"segments"`
	Read     string    `json:"verified"` // when
}

// section is a part of a chain with what it holds.
type section struct {
	listed
	Commits int64 `json:"commits"`
	Records int64 `json:"records"`
	Gaps    []Gap `json:"gaps,omitempty"`
}

// listed is what a listing shows of a segment. It changes if the segment is truncated or rewritten,
// or if the next one is removed.
type listed struct {
	First int64 `json:"first"`
	Next  int64 `json:"next"` // where the next one begins
	Size  int64 `json:"size"`
}

// sealedCheckpoint is a checkpoint with the SHA-256 of its JSON. If they do not match, it is
// ignored.
type sealedCheckpoint struct {
	Mark   json.RawMessage `json:"mark"`
	SHA256 string          `json:"sha256"`
}

func markKey(stream string, p record.Partition) string {
	return stream + "/_verified/" + p.Path() + ".json"
}

// sections divides a chain where its segments begin. The last section includes what lies in logs.
func sections(segments []raw.Segment, genesis, next int64) []section {
	out := []section{{listed: listed{First: genesis, Next: next}}}
	for _, s := range segments {
		if s.First == genesis {
			out[0].Size = s.Size
		} else if genesis < s.First && s.First < next {
			out[len(out)-1].Next = s.First
			out = append(out, section{listed: listed{s.First, next, s.Size}})
		}
	}
	return out
}

// end returns the offset up to which the chain was read.
func (m *checkpoint) end() int64 { return m.Segments[len(m.Segments)-1].Next }

// fill copies what the checkpoint knows into the sections, and returns the offsets of the others.
func (m *checkpoint) fill(all []section) (unread record.SpanSet) {
	known := make(map[listed]section, len(m.Segments))
	for _, s := range m.Segments {
		known[s.listed] = s
	}
	for i, s := range all {
		if was, ok := known[s.listed]; ok {
			all[i] = was
		} else {
			unread.Add(record.Span{From: s.First, To: s.Next})
		}
	}
	return unread
}

// readCheckpoint returns the checkpoint of a chain, or false if there is none for this chain.
func readCheckpoint(ctx context.Context, b objstore.Bucket, stream string, p record.Partition, genesis int64) (m checkpoint, ok bool) {
	body, err := b.Read(ctx, markKey(stream, p))
	if err != nil {
		return checkpoint{}, false
	}
	var sealed sealedCheckpoint
	if json.Unmarshal(body, &sealed) != nil || digest(sealed.Mark) != sealed.SHA256 || json.Unmarshal(sealed.Mark, &m) != nil {
		return checkpoint{}, false
	}
	return m, m.Version == 1 && m.TopicID == hex.EncodeToString(p.TopicID[:]) && len(m.Segments) > 0 && m.Segments[0].First <= genesis
}

// writeCheckpoint replaces the checkpoint. Concurrent audits may overwrite each other, because both
// are right.
func writeCheckpoint(ctx context.Context, b objstore.Bucket, stream string, p record.Partition, m checkpoint) error {
	m.Version, m.Topic, m.TopicID = 1, p.Topic, hex.EncodeToString(p.TopicID[:])
	inner, err := json.Marshal(m)
	if err != nil {
		return err
	}
	body, err := json.Marshal(sealedCheckpoint{inner, digest(inner)})
	if err != nil {
		return err
	}
	return b.Replace(ctx, markKey(stream, p), body)
}

func digest(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
