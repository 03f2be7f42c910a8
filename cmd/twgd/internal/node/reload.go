package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
	"github.com/stream-arrow/twgd/pipeline"
)

// effect is what it takes until a changed option counts.
type effect string

const (
	takesNothing   effect = "in effect"
	takesReopening effect = "in effect, the stream was closed and opened again"
	takesRestart   effect = "waits for a restart of the node"
	takesStart     effect = "pending until the stream starts"
	impossible     effect = "refused"
)

// storeLocation is the path of a stream's own store. Its first group is the stream's name.
var storeLocation = regexp.MustCompile(`^streams\[([^]]+)\]\.(raw|state)\.to$`)

// wholeStream is the path of a stream that was added or removed.
var wholeStream = regexp.MustCompile(`^streams\[[^]]+\]$`)

// effectOf returns the effect that the class of a changed option declares.
func effectOf(c config.Change) effect {
	switch c.Reload {
	case config.ReloadLive:
		return takesNothing
	case config.ReloadNeedsRestart:
		return takesRestart
	case config.ReloadRefused:
		return impossible
	}
	return takesReopening
}

// effectTexts words effects for people. The values themselves are part of the JSON output.
var effectTexts = map[effect]effect{takesReopening: "in effect (stream restarted)", takesRestart: "requires a node restart"}

func (a Change) String() string {
	return fmt.Sprintf("%s: %s, %s", a.Path, a.How, cmp.Or(effectTexts[a.Effect], a.Effect))
}

// concerns reports whether a change belongs to a stream, or to a registry that it uses.
func (a Change) concerns(s *pipeline.Config) bool {
	rest, ofRegistry := strings.CutPrefix(a.Path, "registries[")
	registry, _, _ := strings.Cut(rest, "]")
	return strings.HasPrefix(a.Path, "streams["+s.Name+"]") || ofRegistry && s.Decode.UsesRegistry(registry)
}

// judged returns the changes with their effects, or an error if one cannot be made under a running
// program. The location of a store that was refused may be corrected.
func judged(changes []config.Change, refused map[string]error) (out []Change, err error) {
	for _, c := range changes {
		a := Change{c, effectOf(c)}
		if wholeStream.MatchString(c.Path) {
			a.Effect = takesNothing
		}
		if m := storeLocation.FindStringSubmatch(c.Path); m != nil && storeRefused(refused[m[1]]) {
			a.Effect = takesReopening
		}
		if a.Effect == impossible && c.How == "changed" {
			next := "stop the nodes, copy the store to the new location, and start them"
			if strings.HasSuffix(c.Path, ".postgres.table") {
				next = "stop the nodes, and rename the table with ALTER TABLE; to fill a second table, add a sink; to split it by {topic}, stop the nodes, and run `twgd apply`"
			} else if strings.HasSuffix(c.Path, ".split.by") {
				next = "restore its value, or read the topic with a new stream"
			} else if strings.Contains(c.Path, "].sinks[") {
				next = "stop the nodes, and run `twgd apply`"
			}
			err = errors.Join(err, fmt.Errorf("%s: cannot be changed in place; %s", c.Path, next))
		}
		out = append(out, a)
	}
	return out, err
}

// storeRefused reports whether a stream was refused because it cannot use a store. After other refusals, such as
// for a lookup file, raw has its history, which a new location would abandon.
func storeRefused(refusal error) bool {
	return errors.Is(refusal, errOtherStore) || errors.Is(refusal, objstore.ErrPermission) || errors.Is(refusal, objstore.ErrLocked)
}

// changesBetween returns the changes that a reload applies without a restart of the node, or why it is refused.
func changesBetween(from, to *nodeconfig.Config, refused map[string]error) ([]Change, error) {
	options := slices.DeleteFunc(config.Compare(from.Loaded(), to.Loaded()), func(c config.Change) bool { return effectOf(c) == takesRestart })
	files, err := changedLookups(from, to, refused)
	if err != nil {
		return nil, err
	}
	attached, err := changedAttachments(from, to, options)
	if err != nil {
		return nil, err
	}
	return judged(slices.Concat(options, files, attached), refused)
}

// CheckChange returns an error if a node that runs from would refuse to change an option to its value in to.
func CheckChange(from, to *nodeconfig.Config) error {
	_, err := judged(config.Compare(from.Loaded(), to.Loaded()), nil)
	if err != nil {
		return fmt.Errorf("%w\nif the new value only corrects how the same data is reached, skip this check (in the chart, with --set validate=false) and restart the nodes", err)
	}
	return nil
}

// applied returns the configuration that was applied last.
func (n *Node) applied() *nodeconfig.Config {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.current
}

// Reload applies the differences to the configuration that load returns. If it returns an error, nothing has changed.
func (n *Node) Reload(load func() (*nodeconfig.Config, error)) (*ReloadResult, error) {
	n.streams.changing.Lock()
	defer n.streams.changing.Unlock()
	if n.streams.ctx == nil || n.streams.ctx.Err() != nil {
		return nil, errors.New("the node is starting or stopping")
	}
	if n.options.once != nil {
		return nil, errors.New("a node that runs with --once cannot reload")
	}
	to, err := load()
	if err != nil {
		return nil, err
	}
	// Streams change from what they have now, and the rest from what the process has begun with.
	refused := n.streams.refused()
	changes, err := changesBetween(n.current, to, refused)
	if err != nil {
		return nil, err
	}
	if err := checkRenames(n.streams.ctx, n.current.Streams, to.Streams); err != nil {
		return nil, err
	}
	waiting := []string{}
	for _, c := range config.Compare(n.cfg.Loaded(), to.Loaded()) {
		// The chart edits cluster.join whenever it scales, and a running node does not need the new list.
		scaled := c.Path == "cluster.join" && n.cfg.Node.Reload == nodeconfig.ReloadAuto
		if effectOf(c) == takesRestart && !scaled {
			changes, waiting = append(changes, Change{c, takesRestart}), append(waiting, c.Path)
		}
	}
	if err := n.level.UnmarshalText([]byte(to.Node.Log.Level)); err != nil {
		return nil, err
	}
	stopped := map[string]bool{}
	for _, st := range n.streamStatuses() {
		id := cmp.Or(st.ID, st.Name)
		stopped[id] = st.State == "stopped" || refused[id] != nil
	}
	n.planMemory(to)
	n.streams.host = n.hostsFor(to)
	n.streams.replace(to.Streams, "", func(name string) bool { return !stopped[name] && n.keeps(name, to, changes) })
	n.mu.Lock()
	n.current, n.waiting, n.unapplied = to, waiting, ""
	n.mu.Unlock()
	n.updateDigests()
	out := &ReloadResult{Changes: changes, Waiting: waiting}
	out.verify(n.streams.ctx, n.streams.all(), to.Streams, stopped)
	out.Warnings = append(out.Warnings, slices.Concat(queryWarnings(n.streams.ctx, to), n.ignoredKeys(to))...)
	n.logReload(out)
	return out, nil
}

// ReloadOrLog reloads with Options.Load, and logs a failure.
func (n *Node) ReloadOrLog() {
	if _, err := n.Reload(n.options.Load); err != nil {
		n.log.Error("reload failed; keeping the previous configuration", "error", err)
	}
}

// queryWarnings describes the queries that do not fit their columns, as far as local files tell.
func queryWarnings(ctx context.Context, cfg *nodeconfig.Config) (warnings []string) {
	for i := range cfg.Streams {
		s := &cfg.Streams[i]
		checking, cancel := context.WithTimeout(ctx, reloadTimeout)
		for _, p := range cfg.TableProblems(s, s.CheckTables(checking, false)) {
			warnings = append(warnings, p.String()+"; the sinks below this table will block")
		}
		cancel()
	}
	return warnings
}

// logReload logs the result of a reload. Streams that fail to start log that themselves.
func (n *Node) logReload(r *ReloadResult) {
	for _, a := range r.Changes {
		n.log.Info("configuration changed", "key", a.Path, "change", a.How, "effect", string(a.Effect), "event", true)
	}
	if len(r.Changes) == 0 {
		n.log.Info("configuration reloaded; no changes")
	}
	for _, name := range r.Restarted {
		n.log.Info("stream restarted", "stream", name, "event", true)
	}
	for _, w := range r.Warnings {
		if !slices.Contains(r.unlogged, w) {
			n.log.Warn("configuration warning", "reason", w)
		}
	}
}

// keeps reports whether a stream goes on as it is, with new limits if they have changed.
func (n *Node) keeps(name string, to *nodeconfig.Config, changes []Change) bool {
	var c *pipeline.Config
	for i := range to.Streams {
		if to.Streams[i].Name == name {
			c = &to.Streams[i]
		}
	}
	if c == nil {
		return false
	}
	tuned := false
	for _, a := range changes {
		if !a.concerns(c) {
			continue
		}
		if a.Effect != takesNothing {
			return false
		}
		tuned = true
	}
	return n.streams.tune(c) || !tuned // setting a size to its default value is no change, but ends its growth
}
