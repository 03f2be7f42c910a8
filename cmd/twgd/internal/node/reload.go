package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stream-arrow/twgd/internal/config"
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

// effects are tried in this order, by the path of an option. Everything else of a stream needs it to be
// closed and opened again.
var effects = []struct {
	path *regexp.Regexp
	effect
}{
	{regexp.MustCompile(`^node\.log\.level$`), takesNothing},
	{regexp.MustCompile(`^(node|cluster)\.`), takesRestart},
	{regexp.MustCompile(`^streams\[[^]]+\]\.(raw|state)\.to$`), impossible},
	{regexp.MustCompile(`^streams\[[^]]+\]\.sinks\[[^]]+\]\.[a-z]+\.(to|table|rows)$`), impossible},
	{regexp.MustCompile(`^streams\[[^]]+\]\.(budget|raw\.flush\.[a-z]+)$`), takesNothing},
	{regexp.MustCompile(`^streams\[[^]]+\]\.sinks\[[^]]+\]\.(queue|deadline|[a-z]+\.(roll|batch)\.[a-z]+)$`), takesNothing},
}

// wholeStream is the path of a stream that was added or removed.
var wholeStream = regexp.MustCompile(`^streams\[[^]]+\]$`)

func effectOf(path string) effect {
	for _, e := range effects {
		if e.path.MatchString(path) {
			return e.effect
		}
	}
	return takesReopening
}

// applied is a change with its effect.
type applied struct {
	config.Change
	Effect effect `json:"effect"`
}

// effectTexts words effects for people. The values themselves are part of the JSON output.
var effectTexts = map[effect]effect{takesReopening: "in effect (stream restarted)", takesRestart: "requires a node restart"}

func (a applied) String() string {
	return fmt.Sprintf("%s: %s, %s", a.Path, a.How, cmp.Or(effectTexts[a.Effect], a.Effect))
}

// concerns reports whether a change belongs to a stream, or to a registry that it uses.
func (a applied) concerns(s *pipeline.Config) bool {
	rest, ofRegistry := strings.CutPrefix(a.Path, "registries[")
	registry, _, _ := strings.Cut(rest, "]")
	return strings.HasPrefix(a.Path, "streams["+s.Name+"]") || ofRegistry && s.Decode.UsesRegistry(registry)
}

// judged returns the changes with their effects, or an error if one cannot be made under a running
// program, or at all under the old name.
func judged(changes []config.Change) (out []applied, err error) {
	for _, c := range changes {
		a := applied{c, effectOf(c.Path)}
		if wholeStream.MatchString(c.Path) {
			a.Effect = takesNothing
		}
		if a.Effect == impossible && c.How == "changed" {
			err = errors.Join(err, fmt.Errorf("%s: cannot be changed in place; rename the %s to start over with the new value",
				c.Path, map[bool]string{true: "sink", false: "stream"}[strings.Contains(c.Path, "].sinks[")]))
		}
		out = append(out, a)
	}
	return out, err
}

// reload reads the configuration again and applies what has changed. A mistake changes nothing.
func (n *node) reload() (*reloaded, error) {
	n.streams.changing.Lock()
	defer n.streams.changing.Unlock()
	if n.streams.ctx == nil || n.streams.ctx.Err() != nil {
		return nil, errors.New("the node is starting or stopping")
	}
	to, err := n.load()
	if err != nil {
		return nil, err
	}
	// Streams change from what they have now, and the rest from what the process has begun with.
	fresh := slices.DeleteFunc(config.Compare(n.current.loaded, to.loaded), func(c config.Change) bool { return effectOf(c.Path) == takesRestart })
	late := slices.DeleteFunc(config.Compare(n.cfg.loaded, to.loaded), func(c config.Change) bool { return effectOf(c.Path) != takesRestart })
	changes, err := judged(append(fresh, late...))
	if err != nil {
		return nil, err
	}
	waiting := []string{}
	for _, c := range late {
		waiting = append(waiting, c.Path)
	}
	if err := n.level.UnmarshalText([]byte(to.Node.Log.Level)); err != nil {
		return nil, err
	}
	stopped := map[string]bool{}
	for _, st := range n.streamStatuses() {
		stopped[st.Name] = st.State == "stopped"
	}
	n.planMemory(to)
	n.streams.replace(to.Streams, func(name string) bool { return !stopped[name] && n.keeps(name, to, changes) })
	n.mu.Lock()
	n.current, n.waiting = to, waiting
	n.mu.Unlock()
	out := &reloaded{Changes: changes, Waiting: waiting}
	out.verify(n.streams.ctx, n.streams.all(), to.Streams, stopped)
	out.Warnings = append(out.Warnings, queryWarnings(n.streams.ctx, to)...)
	n.logReload(out)
	return out, nil
}

// queryWarnings describes the queries that do not fit their columns, as far as local files tell.
func queryWarnings(ctx context.Context, cfg *Config) (warnings []string) {
	_, problems := checkTables(ctx, cfg, false)
	for _, p := range problems {
		warnings = append(warnings, p.String()+"; the sinks below this table will block")
	}
	return warnings
}

// logReload logs the result of a reload. Streams that fail to start log that themselves.
func (n *node) logReload(r *reloaded) {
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
		n.log.Warn("configuration warning", "reason", w)
	}
}

// keeps reports whether a stream goes on as it is, with new limits if they have changed.
func (n *node) keeps(name string, to *Config, changes []applied) bool {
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
	return !tuned || n.streams.tune(c)
}

// onHangup reads the configuration again.
func (n *node) onHangup() {
	if _, err := n.reload(); err != nil {
		n.log.Error("reload failed; keeping the previous configuration", "error", err)
	}
}

func reloadCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "reload -c FILE", Short: "Reload the running node's configuration (same as SIGHUP)",
		Long: "Applies configuration changes and restarts stopped streams. Other streams run without interruption.\n\n" +
			"Exit codes: 0 applied, 1 a stream did not start, 2 invalid configuration (nothing applied),\n5 some keys require a node restart.",
		Example: "  twgd reload -c twgd.yaml",
		Args:    usage(cobra.NoArgs),
	}
	file := configFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c, _, err := dial(*file)
		if err != nil {
			return err
		}
		p := newProgress(cmd)
		p.tell("waiting for streams to restart")
		body, err := c.Call(cmd.Context(), "reload", nil, nil)
		p.done()
		if err != nil {
			return err
		}
		var out reloaded
		if err := json.Unmarshal(body, &out); err != nil {
			return fmt.Errorf("reading the node's response: %w", err)
		}
		if err := show(cmd, out, out.write); err != nil {
			return err
		}
		return out.err()
	}
	return cmd
}
