package discover

import (
	"cmp"
	"io"

	"github.com/stream-arrow/twgd/sources/files/internal/catalog"
	"github.com/stream-arrow/twgd/sources/files/internal/folder"
	"github.com/stream-arrow/twgd/sources/files/internal/format"
	"github.com/stream-arrow/twgd/sources/files/internal/text"
)

func endOf(f *catalog.File) text.Position { return text.Position{Offset: f.End, Line: f.Lines} }

func magicOf(data io.ReaderAt, size int64) ([]byte, error) {
	head := make([]byte, min(size, format.MagicBytes))
	_, err := data.ReadAt(head, 0)
	return head, truncated(err)
}

// truncated converts the error of reading a file that has become shorter than it was listed.
func truncated(err error) error {
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		return folder.ErrChanged
	}
	return err
}

// addContent is extend for a file that continues at f.End.
func (s *scan) addContent(f catalog.File, e folder.Entry) error {
	if e.Size == f.End {
		return s.record(f, e, nil, f.End, nil)
	}
	if !s.folder.Local() {
		f.Whole = true
		return s.extendWhole(f, e, nil)
	}
	return s.read(e, func(data folder.File) error {
		if f.End == 0 {
			structure, err := format.StructureOf(s.content(&f, e, data), s.opt.Text)
			if err != nil || structure == format.LikelyLines && s.unsettled(e) {
				return truncated(err)
			}
			f.Whole = structure == format.Indivisible || s.opt.Snapshots
		}
		if f.Whole {
			return s.extendWhole(f, e, data)
		}
		return s.extendText(f, e, data)
	})
}

// extendWhole waits also in a bucket, where two uploads in one second can have the same Stat.
func (s *scan) extendWhole(f catalog.File, e folder.Entry, data folder.File) error {
	if s.unsettled(e) {
		return s.record(f, e, nil, f.End, nil)
	}
	switch {
	case data == nil || f.End > 0:
	case s.opt.Skip:
		f.Refused = s.refuses(&f, e, data)
	default: // a file without a part does not hold up its shard
		d, err := format.Open(s.content(&f, e, data), text.Position{}, s.opt.Text)
		if err != nil {
			return err
		}
		d.Close()
	}
	if s.opt.Snapshots {
		if err := s.admit(&f, e); err != nil {
			return err
		}
	}
	return s.record(f, e, data, e.Size, &catalog.Part{To: e.Size, After: f.End, Whole: true})
}

func (s *scan) extendText(f catalog.File, e folder.Entry, data folder.File) error {
	quiet, waiting := s.observe(e)
	file := s.content(&f, e, data)
	smallCSV := f.End == 0 && file.Format == format.CSV && e.Size < format.SampleBytes // more rows show the layout better
	if smallCSV && !s.opt.Once && waiting < s.opt.Settle {
		s.settling = append(s.settling, e.Name)
		return nil
	}
	boundary := format.Terminated
	if quiet >= max(s.opt.LastLine, s.opt.Settle) {
		boundary = format.Final
	} else if quiet >= s.opt.Settle {
		boundary = format.Parseable
	}
	end, terminated, problem := format.Complete(file, endOf(&f), boundary, s.opt.Text)
	if problem != nil && s.opt.Skip && quiet >= s.opt.Settle {
		end.Offset, problem = e.Size, nil // the reader meets the same error, and records a gap
		f.Refused = f.Refused || f.End == 0 && s.refuses(&f, e, data)
	}
	if waiting < s.opt.Settle {
		problem = nil // it may be half-written
	}
	if problem == nil && end.Offset < e.Size {
		s.settling = append(s.settling, e.Name)
		if smallCSV && s.opt.Once && waiting < s.opt.LastLine {
			return nil
		}
	}
	if end.Offset == f.End {
		return cmp.Or(s.record(f, e, nil, f.End, nil), problem)
	}
	part := &catalog.Part{From: endOf(&f), To: end.Offset, Torn: f.Torn}
	if f.Lines, f.Torn = end.Line, !terminated; !f.Refused {
		f.Sample = cmp.Or(f.Sample, min(end.Offset, format.SampleBytes))
	}
	return cmp.Or(s.record(f, e, data, end.Offset, part), problem)
}

// record adds f to the change, as found in the entry and assigned up to end. data is nil if the
// checksums need no update. A file is not recorded before it has a part.
func (s *scan) record(f catalog.File, e folder.Entry, data folder.File, end int64, part *catalog.Part) (err error) {
	if end == 0 {
		return nil
	}
	if data != nil {
		if f.Sum, err = folder.Checksum(f.Sum, io.NewSectionReader(data, f.End, end-f.End), end-f.End); err != nil {
			return err
		}
		if f.Print, err = folder.FingerprintOf(data, end); err != nil {
			return err
		}
	}
	f.Name, f.Stat, f.End, f.Gone, f.Replaced = e.Name, e.Stat, end, 0, false
	if part != nil {
		part.File, part.Refused = f.ID, f.Refused
		s.change.Parts = append(s.change.Parts, *part)
	}
	if known := s.catalog.File(f.ID); known == nil || *known != f {
		s.change.Files = append(s.change.Files, &f)
	}
	return nil
}
