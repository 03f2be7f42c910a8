package snapshots

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"math"
	random "math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/iceberg-go"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
)

// CheckWritable returns an error, with the remedy, if this package cannot write to a table.
func CheckWritable(m *catalog.Metadata) error {
	switch {
	case m.FormatVersion < 2:
		return fmt.Errorf("it has format version %d, and twgd writes versions 2 and 3; upgrade it by setting its property format-version to 2 or 3", m.FormatVersion)
	case m.FormatVersion > 3:
		return fmt.Errorf("it has format version %d, and twgd writes versions 2 and 3; set table to one that twgd may create, and run `twgd apply`", m.FormatVersion)
	case m.Properties["encryption.key-id"] != "":
		return errors.New("it has the property encryption.key-id, and twgd cannot encrypt files; set table to one that twgd may create, and run `twgd apply`")
	}
	return nil
}

// Edit is what a new snapshot changes.
type Edit struct {
	Operation string             // replace if no row changes; if it is empty, Write derives it from the files
	Add       []iceberg.DataFile // data files, position deletes and deletion vectors
	Remove    []string           // Entry.ID of the same, or of equality deletes; a data file takes its deletion vector with it
	Summary   map[string]string  // additional properties
	Merge     bool               // also merge small manifests

	Drop  []string // manifests, or the manifest list, whose files are removed without being read
	Adopt *Staged  // whose files are added; Remove and Drop must leave no others

	Erasure     bool // the files in Remove have erased rows; see IsTrace
	DropDeleted bool // only drop the entries of files that earlier snapshots have removed
}

// ErrNotLive means that a file to remove is not in the current snapshot.
var ErrNotLive = errors.New("a file was removed by another commit")

// Draft is a snapshot whose files are stored, but that is not committed yet.
type Draft struct {
	Snapshot catalog.Snapshot
	Written  []string // the manifests and the list that only this snapshot references
}

// UniqueName returns a random part for a file name. Names must never be reused, because expiry by any
// client may delete a file that was once removed.
func UniqueName() string { return strings.ToLower(rand.Text()) }

// Write stores the manifests of a child of the current snapshot. Written is valid after an error too.
// The files are named as Iceberg's Java library names them, since some stores accept no other names.
func (t Tree) Write(ctx context.Context, m *catalog.Metadata, edit Edit) (Draft, error) {
	w := writer{Tree: t, table: m, erasure: edit.Erasure, counts: map[string]int64{}}
	s := &w.Snapshot
	*s = catalog.Snapshot{ID: 1 + random.Int64N(math.MaxInt64), SequenceNumber: m.LastSequenceNumber + 1, SchemaID: new(m.CurrentSchemaID),
		Timestamp: max(time.Now().UnixMilli(), m.LastUpdated)} // catalogs refuse a clock that lags
	if parent := m.Current(); parent != nil {
		s.Parent = new(parent.ID) // a pointer into m would keep all its snapshots in memory
	}
	manifests, err := w.manifests(ctx, edit)
	if err != nil {
		return w.Draft, err
	}
	list, err := w.list(manifests)
	if err != nil {
		return w.Draft, fmt.Errorf("encode the manifest list: %w", err)
	}
	s.ManifestList, s.Summary = fmt.Sprintf("%ssnap-%d-1-%s.avro", m.MetadataPath(), s.ID, newFileID(m)), w.summary(edit)
	err = w.store(ctx, s.ManifestList, list)
	return w.Draft, err
}

// list encodes the manifest list. In version 3, it assigns row ids to the data manifests that have none, which
// after an upgrade are all of them.
func (w *writer) list(manifests []iceberg.ManifestFile) (_ []byte, err error) {
	var data bytes.Buffer
	s, first := &w.Snapshot, w.table.NextRowID
	if w.table.FormatVersion < 3 {
		err = iceberg.WriteManifestList(w.table.FormatVersion, &data, s.ID, s.Parent, &s.SequenceNumber, 0, manifests)
		return data.Bytes(), err
	}
	out, err := iceberg.NewManifestListWriterV3(&data, s.ID, s.SequenceNumber, first, s.Parent)
	if err != nil {
		return nil, err
	}
	err = errors.Join(out.AddManifests(manifests), out.Close())
	s.FirstRowID, s.AddedRows = &first, new(*out.NextRowID()-first)
	return data.Bytes(), err
}

type writer struct {
	Tree
	Draft
	table  *catalog.Metadata
	counts map[string]int64 // for the summary

	erasure bool
}

func (w *writer) store(ctx context.Context, location string, data []byte) error {
	w.Written = append(w.Written, location)
	return w.Store.Write(ctx, location, data)
}

func (w *writer) manifests(ctx context.Context, edit Edit) ([]iceberg.ManifestFile, error) {
	parent := w.table.Current()
	if parent != nil && slices.Contains(edit.Drop, parent.ManifestList) {
		parent = nil
	}
	inherited, err := w.Manifests(ctx, parent)
	if err != nil {
		return nil, err
	}
	manifests := slices.DeleteFunc(slices.Clone(inherited), func(m iceberg.ManifestFile) bool {
		return !m.HasAddedFiles() && !m.HasExistingFiles() || slices.Contains(edit.Drop, m.FilePath())
	})
	if len(edit.Remove) > 0 {
		manifests, err = w.remove(ctx, manifests, edit.Remove)
	} else if edit.DropDeleted {
		manifests, err = w.dropDeleted(ctx, manifests)
	}
	if err == nil && edit.Merge && !edit.Erasure && !edit.DropDeleted {
		manifests, err = w.merge(ctx, manifests)
	}
	if err != nil {
		return nil, err
	}
	if edit.Adopt != nil {
		adopted, err := w.adopt(ctx, edit.Adopt)
		return append(adopted, manifests...), err
	}
	added, err := w.add(ctx, edit.Add)
	return append(added, manifests...), err
}

// manifest stores a manifest whose entries fill writes.
func (w *writer) manifest(ctx context.Context, specID int32, content iceberg.ManifestContent, suffix string, fill func(*encoder) error) (iceberg.ManifestFile, error) {
	spec, ok := w.table.Spec(int(specID))
	if !ok {
		return nil, fmt.Errorf("the table is %w: partition spec %d is missing", ErrCorrupt, specID)
	}
	out, err := newEncoder(w.table.FormatVersion, spec, w.schemaFor(spec), w.Snapshot.ID, content)
	if err != nil {
		return nil, fmt.Errorf("encode a manifest: %w", err)
	}
	if err := fill(out); err != nil {
		return nil, err
	}
	m, encoded, err := out.finish(w.table.MetadataPath() + newFileID(w.table) + suffix)
	if err != nil {
		return nil, fmt.Errorf("encode a manifest: %w", err)
	}
	return m, w.store(ctx, m.FilePath(), encoded)
}

// schemaFor returns the current schema, or an older one if a source column of spec has been dropped.
func (w *writer) schemaFor(spec iceberg.PartitionSpec) *iceberg.Schema {
	candidates := append(slices.Clone(w.table.Schemas), w.table.Schema())
next:
	for _, s := range slices.Backward(candidates) {
		for _, f := range spec.Fields() {
			if _, ok := s.FindTypeByID(f.SourceID()); !ok {
				continue next
			}
		}
		return s
	}
	return w.table.Schema()
}

// kind is what the files of a manifest have in common.
type kind struct {
	spec    int32
	content iceberg.ManifestContent
}

func (w *writer) add(ctx context.Context, files []iceberg.DataFile) (out []iceberg.ManifestFile, err error) {
	byKind := map[kind][]iceberg.DataFile{}
	for _, f := range files {
		k := kind{f.SpecID(), iceberg.ManifestContentDeletes}
		switch {
		case f.ContentType() == iceberg.EntryContentData:
			k.content = iceberg.ManifestContentData
			w.count("added-data-files", "added-records", "added-files-size", f.Count(), f.FileSizeBytes())
		case f.FileFormat() == iceberg.PuffinFile:
			w.count("added-delete-files", "added-position-deletes", "added-files-size", f.Count(), *f.ContentSizeInBytes())
			w.counts["added-dvs"]++
		default:
			w.count("added-delete-files", "added-position-deletes", "added-files-size", f.Count(), f.FileSizeBytes())
			w.counts["added-position-delete-files"]++
		}
		byKind[k] = append(byKind[k], f)
	}
	for k, files := range byKind {
		m, err := w.manifest(ctx, k.spec, k.content, manifestSuffix, func(to *encoder) (err error) {
			for _, f := range files {
				err = errors.Join(err, to.write((*iceberg.ManifestWriter).Add, iceberg.NewManifestEntry(iceberg.EntryStatusADDED, &w.Snapshot.ID, nil, nil, f)))
			}
			return err
		})
		if err != nil {
			return nil, err
		}
		out = append(out, m)
	}
	return out, nil
}

// remove rewrites the manifests that list these files, or the deletion vectors of the data files among them.
func (w *writer) remove(ctx context.Context, manifests []iceberg.ManifestFile, locations []string) (out []iceberg.ManifestFile, err error) {
	gone, missing := map[string]bool{}, map[string]bool{}
	for _, l := range locations {
		gone[l], missing[l] = true, true
	}
	affected := map[kind][]iceberg.ManifestFile{}
	for _, m := range manifests {
		var entries []Entry
		if len(missing) > 0 || m.ManifestContent() == iceberg.ManifestContentDeletes {
			if entries, err = w.Entries(ctx, m); err != nil {
				return nil, err
			}
		}
		for _, e := range entries {
			delete(missing, e.ID())
		}
		if slices.ContainsFunc(entries, func(e Entry) bool { return e.in(gone) }) {
			k := kind{m.PartitionSpecID(), m.ManifestContent()}
			affected[k] = append(affected[k], m)
		} else {
			out = append(out, m)
		}
	}
	if len(missing) > 0 {
		return nil, ErrNotLive
	}
	for _, inputs := range affected {
		for some := range slices.Chunk(inputs, mergeAt) {
			m, err := w.rewrite(ctx, some, gone)
			if err != nil {
				return nil, err
			}
			out = append(out, m)
		}
	}
	return out, nil
}

// in reports whether e is one of some files, or the deletion vector of one.
func (e Entry) in(ids map[string]bool) bool { return ids[e.ID()] || e.IsVector() && ids[e.Referenced] }

// rewrite combines manifests of one partition spec and content, and marks the files that are gone as deleted.
func (w *writer) rewrite(ctx context.Context, inputs []iceberg.ManifestFile, gone map[string]bool) (iceberg.ManifestFile, error) {
	spec, _ := w.table.Spec(int(inputs[0].PartitionSpecID()))
	suffix := manifestSuffix
	if w.erasure && !spec.IsUnpartitioned() {
		suffix = erasureSuffix
	}
	return w.manifest(ctx, inputs[0].PartitionSpecID(), inputs[0].ManifestContent(), suffix, func(to *encoder) error {
		return w.each(ctx, inputs, func(e iceberg.ManifestEntry) error {
			if !entryOf(e).in(gone) {
				return to.write((*iceberg.ManifestWriter).Existing, e)
			}
			bare, err := w.removed(spec, entryOf(e), e.DataFile().EqualityFieldIDs())
			if err != nil {
				return err
			}
			sequence := e.SequenceNum()
			return to.write((*iceberg.ManifestWriter).Delete, iceberg.NewManifestEntry(iceberg.EntryStatusDELETED, &w.Snapshot.ID, &sequence, e.FileSequenceNum(), bare))
		})
	})
}

// removed counts a file as removed, and describes it without statistics, since a bound may be an erased value.
func (w *writer) removed(spec iceberg.PartitionSpec, e Entry, equalityIDs []int) (iceberg.DataFile, error) {
	b, err := iceberg.NewDataFileBuilder(spec, e.Content, e.Location, e.Format, e.Partition, nil, nil, e.Rows, e.Size)
	if err != nil {
		return nil, err
	}
	b.ColumnSizes(map[int]int64{}) // pyiceberg cannot list an entry in which they are null
	if e.IsVector() {
		w.count("removed-delete-files", "removed-position-deletes", "removed-files-size", e.Rows, e.VectorSize)
		w.counts["removed-dvs"]++
		return b.ReferencedDataFile(e.Referenced).ContentOffset(e.VectorOffset).ContentSizeInBytes(e.VectorSize).Build(), nil
	}
	if e.Content == iceberg.EntryContentPosDeletes {
		w.count("removed-delete-files", "removed-position-deletes", "removed-files-size", e.Rows, e.Size)
		w.counts["removed-position-delete-files"]++
		return b.Build(), nil
	}
	if e.Content == iceberg.EntryContentEqDeletes {
		w.count("removed-delete-files", "removed-equality-deletes", "removed-files-size", e.Rows, e.Size)
		w.counts["removed-equality-delete-files"]++
		return b.EqualityFieldIDs(equalityIDs).Build(), nil
	}
	w.count("deleted-data-files", "deleted-records", "removed-files-size", e.Rows, e.Size)
	if e.FirstRowID != nil {
		b.FirstRowID(*e.FirstRowID)
	}
	return b.Build(), nil
}

const (
	// mergeAt is both the number of manifests that are merged and the ratio between their size classes,
	// so an entry is rewritten three times at most.
	mergeAt = 16
	// FullManifest is the number of entries from which a manifest is no longer merged.
	FullManifest = mergeAt * mergeAt * mergeAt
)

// LiveFiles returns the number of live entries in a manifest.
func LiveFiles(m iceberg.ManifestFile) int { return int(m.AddedDataFiles() + m.ExistingDataFiles()) }

// mergeable returns manifests of one kind and size class that are worth merging, or nil. Those of the new
// snapshot must keep their entries of removed files.
func (w *writer) mergeable(manifests []iceberg.ManifestFile) []iceberg.ManifestFile {
	type class struct {
		kind
		size int
	}
	classes := map[class][]iceberg.ManifestFile{}
	for _, m := range manifests {
		if m.SnapshotID() == w.Snapshot.ID || LiveFiles(m) >= FullManifest || len(m.KeyMetadata()) > 0 {
			continue
		}
		c := class{kind: kind{m.PartitionSpecID(), m.ManifestContent()}}
		for n := LiveFiles(m); n >= mergeAt; n /= mergeAt {
			c.size++
		}
		if classes[c] = append(classes[c], m); len(classes[c]) == mergeAt {
			return classes[c]
		}
	}
	return nil
}

// merge merges one group of manifests per commit, which bounds the commit's duration.
func (w *writer) merge(ctx context.Context, manifests []iceberg.ManifestFile) ([]iceberg.ManifestFile, error) {
	inputs := w.mergeable(manifests)
	if inputs == nil {
		return manifests, nil
	}
	merged, err := w.rewrite(ctx, inputs, nil)
	if err != nil {
		return nil, fmt.Errorf("merge manifests: %w", err)
	}
	return append(slices.DeleteFunc(manifests, func(m iceberg.ManifestFile) bool { return slices.Contains(inputs, m) }), merged), nil
}

func (w *writer) count(files, records, size string, rows, bytes int64) {
	w.counts[files]++
	w.counts[records] += rows
	w.counts[size] += bytes
}

// totals lists the summary's running totals, with the counts that raise and lower each.
var totals = [][3]string{
	{"total-data-files", "added-data-files", "deleted-data-files"},
	{"total-records", "added-records", "deleted-records"},
	{"total-files-size", "added-files-size", "removed-files-size"},
	{"total-delete-files", "added-delete-files", "removed-delete-files"},
	{"total-position-deletes", "added-position-deletes", "removed-position-deletes"},
	{"total-equality-deletes", "added-equality-deletes", "removed-equality-deletes"},
}

// ByTwgd reports whether this package has written a snapshot.
func ByTwgd(s *catalog.Snapshot) bool { return s.Summary["engine-name"] == "twgd" }

// operation labels a snapshot as Iceberg's Java library does. Streaming readers get only the rows of an append, and
// must be told to skip a delete or an overwrite. A snapshot that changes no file is therefore an append too.
func (w *writer) operation(edit Edit) string {
	onlyAdds := len(edit.Remove) == 0 && len(edit.Drop) == 0 && w.counts["added-delete-files"] == 0
	switch {
	case edit.Operation != "":
		return edit.Operation
	case onlyAdds:
		return "append"
	case w.counts["added-data-files"] == 0:
		return "delete"
	}
	return "overwrite"
}

func (w *writer) summary(edit Edit) map[string]string {
	out := map[string]string{"operation": w.operation(edit), "engine-name": "twgd"}
	maps.Copy(out, edit.Summary)
	for key, n := range w.counts {
		out[key] = strconv.FormatInt(n, 10)
	}
	for _, t := range totals {
		before := "0"
		if parent := w.table.Current(); parent != nil {
			before = parent.Summary[t[0]]
		}
		if edit.Adopt != nil {
			out[t[0]] = strconv.FormatInt(w.counts[t[1]], 10)
		} else if n, err := strconv.ParseInt(before, 10, 64); err == nil && len(edit.Drop) == 0 {
			out[t[0]] = strconv.FormatInt(n+w.counts[t[1]]-w.counts[t[2]], 10)
		}
	}
	return out
}

// Lost reports whether the draft was never committed and never can be: the table has given its
// sequence number to another snapshot.
func (d Draft) Lost(m *catalog.Metadata) bool {
	return slices.ContainsFunc(m.Snapshots, func(s catalog.Snapshot) bool {
		return s.SequenceNumber == d.Snapshot.SequenceNumber && s.ID != d.Snapshot.ID
	})
}
