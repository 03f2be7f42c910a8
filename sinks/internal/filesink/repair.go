package filesink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/stream-arrow/twgd/internal/ability"
	"github.com/stream-arrow/twgd/internal/change/remedy"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/internal/process/guard"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/internal/text/plural"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// The reasons for which Open refuses a folder, and that Mend removes.
type (
	difference  string // from the options
	emptyFolder string
)

func (d difference) Error() string  { return string(d) }
func (e emptyFolder) Error() string { return string(e) }

// repairable returns an error that an apply corrects. next has %w in place of that command.
func repairable(cause error, next string) error {
	err := fmt.Errorf("%w: "+next, cause, remedy.ErrApply)
	return &sinks.Error{Kind: sinks.Blocked, Reason: err.Error(), Err: err}
}

// Differs returns the error for a folder that was written with other options.
func Differs(format string, args ...any) error {
	return repairable(difference(fmt.Sprintf(format, args...)), "undo the edit, or run %w to convert the files")
}

// rebuildAdvice names the command for damage that leaves all rows readable, and so escapes an audit.
func (s *Sink) rebuildAdvice(p record.Partition, span record.Span) string {
	return fmt.Sprintf("to replace it, run `twgd sink rebuild %s/%s --topic %s --from %d --to %d`", s.options.Stream, s.Name, p.Topic, span.From, span.To)
}

// conversionKey exists while the folder has files of two forms. Earlier releases take it for another format's marker.
func (s *Sink) conversionKey() string { return s.options.Stream + "/" + formatMarker + "-converting" }

// Converting reports whether this process converts the folder, whose files then determine nothing.
func (s *Sink) Converting() bool { return s.conversion != nil }

// Catalog is implemented by a Format whose files may be registered in a catalog.
type Catalog interface {
	// Retype gives the registered columns the new types of a goal, and describes the changes. A dry run only describes
	// them. The error is Blocked if the sink may not make them.
	Retype(ctx context.Context, g ability.Goal, dry bool) ([]string, error)
}

// Inspect implements ability.Repairer.
func (s *Sink) Inspect(ctx context.Context, g ability.Goal) (ability.Condition, error) {
	c, _, err := s.inspect(ctx, g)
	c.MergedInto = s.mergedInto
	if g.Mask != nil && len(c.Changes) > 0 {
		c.Unmaskable = c.Changes[0]
	}
	if g.Mask != nil && g.Mask.ID != 0 && err == nil {
		c.Masked, err = s.hasMask(ctx, g)
	}
	if catalog, ok := s.format.(Catalog); ok && err == nil && c.Refusal == "" {
		c.Chores, err = catalog.Retype(ctx, g, true)
	}
	return c, err
}

// errMasked ends a search at the first file that has a mask.
var errMasked = errors.New("the file is masked")

// hasMask reports whether a file may have the goal's mask. One that cannot be read may.
func (s *Sink) hasMask(ctx context.Context, g ability.Goal) (bool, error) {
	for _, p := range g.Partitions {
		files, _, err := s.Files(ctx, p)
		if err == nil {
			err = guard.Metered(ctx, guard.Requests, files, s.openFile, func(_ Entry, f *ownFile) error {
				if f.footer.Mask == g.Mask.ID {
					return errMasked
				}
				return nil
			})
		}
		if errors.Is(err, errMasked) || err != nil && sinks.KindOf(err) == sinks.Blocked {
			return true, nil
		} else if err != nil {
			return false, err
		}
	}
	return false, nil
}

// inspect also returns the files that a conversion would have to delete.
func (s *Sink) inspect(ctx context.Context, g ability.Goal) (c ability.Condition, lost []string, _ error) {
	defer func(was bool) { s.options.ReadOnly = was }(s.options.ReadOnly)
	s.options.ReadOnly = true
	refusal := s.adoptFolder(ctx)
	if errors.As(refusal, new(emptyFolder)) {
		return ability.Condition{Damage: []string{"the folder " + s.options.Stream + "/ is empty"}}, nil, nil
	}
	change, differs := errors.AsType[difference](refusal)
	if !differs {
		return c, nil, refusal
	}
	c.Changes = []string{string(change)}
	if _, err := s.checkPartitioning(ctx); s.Cataloged && errors.As(err, new(difference)) {
		c.Refusal = string(change) + ", and a Glue table cannot change its partition keys; remove the option glue, run `twgd apply`, drop the Glue table, and add the option again"
	}
	expired, foreign, unchecked, err := s.unconvertible(ctx, g)
	if len(expired) > 0 {
		c.Losses = append(c.Losses, fmt.Sprintf("%s rows that are no longer in raw, such as %q", plural.Phrase(len(expired), "file has", "files have"), expired[0]))
	}
	if len(foreign) > 0 {
		c.Losses = append(c.Losses, fmt.Sprintf("%s written by another program, such as %q", plural.Phrase(len(foreign), "file was", "files were"), foreign[0]))
	}
	if unchecked > 0 {
		c.Losses = append(c.Losses, plural.Count(unchecked, "file")+" of another kind of sink cannot be checked for rows that twgd did not write")
	}
	return c, append(expired, foreign...), err
}

// unconvertible lists the files in the folders of topics that raw cannot reproduce. It also counts those that the sink
// cannot read, after a switch between the kinds parquet and files.
func (s *Sink) unconvertible(ctx context.Context, g ability.Goal) (expired, foreign []string, unchecked int, _ error) {
	byPartition := map[string][]Entry{}
	err := s.each(ctx, s.options.Stream+"/", func(e objstore.Entry) error {
		topic, _, nested := strings.Cut(strings.TrimPrefix(e.Key, s.options.Stream+"/"), "/")
		if partition, span, own := s.parseAnyKey(e.Key); own {
			byPartition[partition] = append(byPartition[partition], Entry{e.Key, span, e.Size})
			if (path.Ext(e.Key) == ".parquet") != (s.options.Suffix == ".parquet") {
				unchecked++
			}
		} else if nested && strings.Contains(topic, "~") && e.Size > 0 && !strings.ContainsAny(path.Base(e.Key)[:1], "._") {
			foreign = append(foreign, e.Key)
		}
		return nil
	})
	if err != nil {
		return nil, nil, 0, err
	}
	err = guard.Metered(ctx, guard.Requests, g.Partitions, g.InRaw, func(p record.Partition, inRaw record.SpanSet) error {
		byPartition[p.Path()] = slices.DeleteFunc(byPartition[p.Path()], func(e Entry) bool { return inRaw.Covers(e.Span) })
		return nil
	})
	if err != nil {
		return nil, nil, 0, err
	}
	for _, files := range byPartition {
		for _, e := range files {
			expired = append(expired, e.Key)
		}
	}
	slices.Sort(expired)
	return expired, foreign, unchecked, nil
}

var anySuffix = regexp.MustCompile(`\.(parquet|avro|arrow|ndjson(\.gz|\.zst)?)$`)

// parseAnyKey is parseKey for any format and partitioning.
func (s *Sink) parseAnyKey(key string) (partition string, span record.Span, ok bool) {
	key = anySuffix.ReplaceAllLiteralString(key, s.options.Suffix)
	for _, by := range []Partitioning{0, byDay, byHour} {
		if partition, span, ok = s.parseKey(by, key); ok {
			break
		}
	}
	return partition, span, ok
}

// Mend implements ability.Repairer. If the folder has another form, it begins a conversion: the next Open marks the
// folder like a new one, and RewriteFile replaces files of any form.
func (s *Sink) Mend(ctx context.Context, g ability.Goal) error {
	s.Resumes = nil
	if g.Mask != nil {
		s.mask = g.Mask.ID
	}
	c, lost, err := s.inspect(ctx, g)
	if catalog, ok := s.format.(Catalog); ok && err == nil {
		_, err = catalog.Retype(ctx, g, false)
	}
	if err != nil || len(c.Changes) == 0 {
		return err
	}
	if len(c.Losses) > 0 && !g.AllowLoss {
		return Blocked(c.Losses[0] + "; --allow-loss deletes such files")
	}
	if err := s.options.Bucket.Replace(ctx, s.conversionKey(), nil); err != nil {
		return Classify("create "+s.conversionKey(), err)
	}
	s.conversion = new(sync.Map)
	s.block()
	// Manifests go before the marker that shows them to be outdated.
	prefixes := []string{formatMarker + "-", TypesMarker, metacol.MarkerPrefix}
	if marked, err := s.checkPartitioning(ctx); err != nil && sinks.KindOf(err) != sinks.Blocked {
		return err
	} else if !marked {
		prefixes = append(prefixes, manifestFolder, partitionMarker)
	}
	var manifests []string
	for _, key := range lost {
		if partition, span, own := s.parseAnyKey(key); own {
			manifests = append(manifests, s.options.Stream+"/"+manifestFolder+partition+"/"+spanName(span)+manifestSuffix)
		}
	}
	doomed := append(manifests, lost...)
	for _, prefix := range prefixes {
		if err := s.each(ctx, s.options.Stream+"/"+prefix, func(e objstore.Entry) error { doomed = append(doomed, e.Key); return nil }); err != nil {
			return err
		}
	}
	return deleteAll(ctx, s.options.Bucket, slices.DeleteFunc(doomed, func(key string) bool { return key == s.conversionKey() }))
}

// listForConversion returns the ranges of p, and remembers their files.
func (s *Sink) listForConversion(ctx context.Context, p record.Partition) ([]record.Span, error) {
	files, want := map[record.Span][]Entry{}, p.Path()
	err := s.each(ctx, s.TopicFolder(p), func(e objstore.Entry) error {
		if partition, span, own := s.parseAnyKey(e.Key); own && partition == want {
			files[span] = append(files[span], Entry{e.Key, span, e.Size})
		}
		return nil
	})
	s.conversion.Store(p, files)
	return slices.SortedFunc(maps.Keys(files), func(a, b record.Span) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To)) }), err
}

// EndConversion implements ability.Converter. It fails if a node has added a file of the former form meanwhile.
func (s *Sink) EndConversion(ctx context.Context) error {
	err := s.each(ctx, s.options.Stream+"/", func(e objstore.Entry) error {
		_, _, own := s.parseAnyKey(e.Key)
		if _, _, current := s.parseKey(s.by, e.Key); own && !current {
			return Blocked(e.Key + " was written during the conversion")
		}
		return nil
	})
	if err != nil {
		return err
	}
	s.conversion = nil
	return deleteAll(ctx, s.options.Bucket, []string{s.conversionKey()})
}
