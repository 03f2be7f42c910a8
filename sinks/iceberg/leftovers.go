package iceberg

import (
	"context"
	"fmt"
	"strings"

	"github.com/stream-arrow/twgd/internal/client/iceberg/catalog"
	"github.com/stream-arrow/twgd/internal/client/iceberg/metafile"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/lakehouse"
)

// deleteAfterCommit is the property with which a commit deletes the metadata files that leave the table's log.
const deleteAfterCommit = "write.metadata.delete-after-commit.enabled"

// metadataFileWarnings names the tables that another program has created without deleteAfterCommit. Any value of the
// property, in the table or in the sink's options, counts as a decision.
func (s *Sink) metadataFileWarnings(tables []facts) []string {
	if s.known.Expires || s.known.DeletesFiles || s.config.Properties[deleteAfterCommit] != "" {
		return nil
	}
	growing := lakehouse.TableNotes{}
	for _, t := range tables {
		if t.keepsMetadataFiles {
			growing.Add(t.name, "each commit leaves a metadata file behind; add properties: {"+deleteAfterCommit+`: "true"} to the sink, and run `+"`twgd apply`")
		}
	}
	return growing.Lines()
}

func keepsMetadataFiles(m *catalog.Metadata) bool {
	return m.Properties[deleteAfterCommit] == "" && !m.HiddenHistory && !strings.EqualFold(m.Properties["gc.enabled"], "false")
}

// review looks at a scratch table for what a catalog keeps of each commit.
func (c *Config) review(ctx context.Context) (warnings, notChecked []string, _ error) {
	s, err := newSink(*c, sinks.Deps{})
	if err != nil {
		return nil, nil, err
	}
	defer s.Close()
	v, err := s.tableOf("").load(ctx)
	if err != nil {
		return nil, nil, err
	}
	if s.throughGlueREST() {
		warnings, notChecked = s.checkArchiving(ctx, v.name)
	}
	if v.meta.HiddenHistory || !strings.EqualFold(v.meta.Properties[deleteAfterCommit], "true") {
		return warnings, notChecked, nil // the service removes the files by its own rules
	}
	switch old, err := v.surplusMetadataFiles(ctx); {
	case err != nil:
		notChecked = append(notChecked, "whether old metadata files are deleted: "+objstore.Describe(err))
	case old > 0:
		warnings = append(warnings, fmt.Sprintf("%d old metadata files of the scratch table were not deleted, so each commit would leave one behind; %s", old, s.metadataAdvice()))
	}
	return warnings, notChecked, nil
}

// surplusMetadataFiles makes a commit that leaves one earlier metadata file in the log, and counts those that exist beyond it.
func (v *view) surplusMetadataFiles(ctx context.Context) (int, error) {
	if err := v.setProperties(ctx, map[string]string{"write.metadata.previous-versions-max": "1"}); err != nil {
		return 0, err
	}
	entries, err := v.files.List(ctx, v.meta.MetadataPath())
	files := 0
	for _, e := range entries {
		if metafile.IsFile(e.Key) {
			files++
		}
	}
	const needed = 2 // the current file and the one before it
	return max(0, files-needed), err
}

func (s *Sink) metadataAdvice() string {
	switch {
	case s.throughGlueREST():
		return "set catalog.api: glue, with which twgd deletes them"
	case s.known.Native:
		return "let twgd delete files in the table's folder"
	}
	return "the catalog ignores " + deleteAfterCommit + ", so remove orphan files regularly with another tool"
}
