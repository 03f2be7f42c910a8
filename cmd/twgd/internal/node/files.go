package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/pipeline"
)

// FilesCommand is the socket command that returns the Files of all nodes, and the question between them.
const FilesCommand = "files"

// Files describes what a reload of one node would load.
type Files struct {
	Node        string   `json:"node"`
	Unreachable bool     `json:"unreachable,omitempty"`
	Invalid     string   `json:"invalid,omitempty"` // why it would refuse them
	Changed     bool     `json:"changed,omitempty"` // it would apply something
	Digests     *digests `json:"digests,omitempty"`
}

func (n *Node) allFiles(ctx context.Context, _ json.RawMessage, _ func(any)) (any, error) {
	var all []Files
	askAll(ctx, n, FilesCommand, func(node string, f Files, err error) {
		f.Node, f.Unreachable = node, err != nil
		all = append(all, f)
	})
	return all, nil
}

func (n *Node) answerFiles() ([]byte, error) {
	f, err := n.readFiles()
	if err != nil {
		f.Invalid = err.Error()
	}
	return json.Marshal(f)
}

func (n *Node) readFiles() (f Files, err error) {
	if n.options.once != nil {
		return f, errors.New("it runs with --once; wait until it has ended")
	}
	if n.options.Load == nil {
		return f, errors.New("it has none; stop it first")
	}
	to, err := n.options.Load()
	if err != nil {
		return f, err
	}
	changes, err := changesBetween(n.applied(), to, n.streams.refused())
	if err != nil {
		return f, err
	}
	f.Changed = len(changes) > 0
	f.Digests, err = newDigests(to, n.options.Version, !n.ingests())
	return f, err
}

// Runs reports whether the node would read a stream after a reload.
func (f *Files) Runs(stream string) bool {
	return f.Digests != nil && f.Digests.Streams[stream].Sections != nil
}

// Compare returns an error unless the node would load these streams as cfg has them.
func (f *Files) Compare(cfg *nodeconfig.Config, streams []*pipeline.Config, version string) error {
	switch {
	case f.Invalid != "":
		return fmt.Errorf("node %s cannot load its files: %s", f.Node, f.Invalid)
	case f.Digests.Version != version:
		return fmt.Errorf("node %s runs twgd %s, and this is %s; finish the upgrade first", f.Node, f.Digests.Version, version)
	}
	want, err := newDigests(cfg, version, false)
	if err != nil {
		return err
	}
	for _, s := range streams {
		ours, theirs := want.Streams[s.Name], f.Digests.Streams[s.Name]
		switch {
		case !f.Digests.expects(s.Sole()), maps.Equal(ours.Sections, theirs.Sections):
		case !f.Runs(s.Name):
			return fmt.Errorf("the files of node %s have no stream %s; give all nodes the same files", f.Node, s.Name)
		default:
			return fmt.Errorf("the files of node %s differ in %s of stream %s; give all nodes the same files",
				f.Node, strings.Join(differingSections([]streamDigest{ours, theirs}), ", "), s.Name)
		}
	}
	return nil
}
