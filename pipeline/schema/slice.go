package schema

import (
	"cmp"
	"fmt"
	"time"

	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
)

// Bounds limit the memory of decoded columns, in bytes. Zero means no limit.
type Bounds struct {
	Slice     int64 // decoding stops soon after the columns reach this size
	Record    int64 // a record with a larger payload is refused as oversize, without a detail
	Expansion int64 // a value that grows by more than this is refused as oversize; needs a much smaller Slice
}

// measureEvery is the most rows between two measurements of the columns, which visit every column.
const measureEvery = 32

// decodeValues is the part of DecodeSlice that fills the topic's stored columns.
func (d *BatchDecoder) decodeValues(b *sinks.Batch, bounds Bounds) (values *column.Batch, refused []Refused, ok bool) {
	t := d.topic(b.Partition)
	clear(d.lacks.refs)
	clear(d.wrapped)
	d.lacks.fields = nil
	if d.outdated(t) {
		return nil, nil, false
	}
	d.empty(cmp.Or(t.shape, noColumns), bounds.Slice)
	d.emptyBefore()
	s := slicer{d: d, t: t, bounds: bounds, now: time.Now(), program: d.program(t, Ref{})}
	for i := range b.Records {
		// Once a schema is missing, the rest is only searched for others, so that one Prepare gets them all.
		if s.add(i, &b.Records[i]); len(d.lacks.refs) == 0 && s.ends(i, len(b.Records[i].Value)) {
			break
		}
	}
	s.complete()
	d.infer(t, b)
	if t.shape == nil || len(d.lacks.refs) > 0 {
		return nil, nil, false
	}
	d.warnChangedTypes(t, d.batch)
	if d.batch.Rows() == len(b.Records) {
		d.finished.Store(true)
	}
	return d.batch, s.refused, true
}

// slicer is the state of one DecodeSlice.
type slicer struct {
	d       *BatchDecoder
	t       *topic
	bounds  Bounds
	now     time.Time
	refused []Refused

	ref        Ref           // most records have the schema of the one before
	program    codec.Program // for ref
	unmeasured int64         // estimated growth of the columns since they were measured
	incomplete bool          // some columns lack their last nulls
}

// add appends the row of record i, or notes the schema that it needs.
func (s *slicer) add(i int, r *record.Record) {
	d := s.d
	if d.sampled && record.IsTruncate(r) {
		s.truncate(i, r)
		return
	}
	ref, value, named := d.open(r)
	if named && s.t.messages[ref] != nil {
		ref, value = d.Frame.openMessage(ref, r, value)
	}
	if len(value) > len(r.Value) { // it was compressed
		s.unmeasured += s.t.width.of(len(value))
	}
	if named && ref == (Ref{}) && d.Unwrap.rewrites() {
		if ref, value, named = s.unwrap(i, r, value); !named {
			return
		}
	}
	if ref != s.ref {
		s.ref, s.program = ref, d.program(s.t, ref)
	}
	switch {
	case s.bounds.Record > 0 && r.Payload() > s.bounds.Record:
		s.refuse(i, sinks.ReasonOversize, "")
	case r.Value == nil:
		s.null()
	case !named:
		s.refuse(i, sinks.ReasonDecode, located(r, d.Frame.unopened(r).Error()))
	case s.program == nil:
		if no, ok := d.denialOf(ref); ok && s.t.programs[ref] == nil && s.now.Sub(no.at) < askAgain {
			s.refuse(i, sinks.ReasonDecode, no.why)
		} else {
			d.lacks.refs[ref]++
		}
	case len(d.lacks.refs) == 0:
		d.longest = max(d.longest, len(value))
		if err := s.appendValue(value); err != nil {
			s.complete()
			s.refuseFields(i, value, reasonOf(err), located(r, d.nameOf(ref)+err.Error()))
		} else if d.Unwrap.FindsUnchanged() {
			d.noteChange(i, s.program, s.t.programs[ref].absent, "")
		}
	}
}

func (s *slicer) null() {
	if len(s.d.lacks.refs) == 0 {
		s.d.batch.AppendNull()
	}
}

func (s *slicer) refuse(i int, reason, detail string) {
	s.refused = append(s.refused, Refused{i, reason, detail})
	s.null()
}

// ends reports whether the slice is complete after record i, whose value has that length. A value
// that may exceed the limit on expansion is left for the next slice, so that it is judged alone.
func (s *slicer) ends(i, length int) bool {
	s.unmeasured += s.t.width.of(length)
	if s.bounds.Slice == 0 || s.unmeasured < s.bounds.Slice/4 && i%measureEvery != 0 {
		return false
	}
	s.unmeasured = 0
	s.complete()
	batch := s.d.batch
	used, _ := batch.Size()
	switch limit := s.bounds.Expansion; {
	case limit == 0 || used-int64(length) <= limit || batch.Row(i).Null():
		return used >= s.bounds.Slice
	case i > 0:
		batch.Truncate(i)
	default:
		s.d.batch = column.NewBatch(batch.Shape())
		s.refuse(i, sinks.ReasonOversize, fmt.Sprintf("value of %d bytes expands to %d bytes of columns; set the sink's max_record above that to accept it", length, used))
	}
	return true
}

// width counts the columns of a shape: all of them, and those inside lists and maps.
type width struct{ all, repeated int64 }

func widthOf(fields []column.Field) (w width) {
	for _, f := range fields {
		below := widthOf(f.Type.Fields)
		if f.Type.Kind == column.List || f.Type.Kind == column.Map {
			below.repeated = below.all
		}
		w.all, w.repeated = w.all+1+below.all, w.repeated+below.repeated
	}
	return w
}

// of estimates the decoded size of a value generously: each of its bytes may be an element of a list.
func (w width) of(length int) int64 {
	const cell = 17 // a decimal and its null flag
	return cell*w.all + int64(length)*(1+cell*w.repeated)
}

// Estimate returns how much memory a value of that length may take in the columns of p's topic. It
// may be called while the decoder decodes.
func (d *BatchDecoder) Estimate(p record.Partition, length int) int64 {
	return d.topicOf(p).width.of(length)
}

// spare is how many times larger than a slice its buffers may be and still be reused.
const spare = 4

// Trim frees the buffers that large values have left behind, given the usual size of a slice, and
// returns the memory that the columns still hold. The last decoded values and Misfits become invalid.
func (d *BatchDecoder) Trim(slice int64) (held int64) {
	if d.keyDecoder != nil {
		defer func() { held += d.keyDecoder.Trim(slice) }()
	}
	if int64(d.longest) > spare*slice {
		d.compiled.Clear()
		d.longest, d.envelopes = 0, envelopes{keep: d.keeps}
	}
	if d.batch == nil {
		return 0
	}
	if _, held = d.batch.Size(); held > spare*slice {
		d.batch, held = nil, 0
	}
	return held
}
