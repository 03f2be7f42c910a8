package app

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/cmd/twgd/internal/builtin"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/cli"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/exit"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/lambda"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/node"
	"github.com/stream-arrow/twgd/cmd/twgd/internal/nodeconfig"
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/process/buildversion"
	"github.com/stream-arrow/twgd/pipeline"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sources"
)

// Program is a list of connectors with a version. Create one with [Standard].
//
// Set its fields and add connectors first. After that, Run and Once may be called concurrently.
type Program struct {
	// Version and Commit appear in `twgd version`, the status, the log and the metric twg_build_info. The footers
	// of Parquet files have the Version too.
	Version, Commit string

	kinds map[string][]config.Kind
	err   error // of AddSource and AddSink
}

// Standard returns a program with all sources, sinks and schema registries of the twgd command.
func Standard() *Program {
	return &Program{Version: strings.TrimSpace(sourceVersion), Commit: "unknown", kinds: builtin.Kinds()}
}

// AddSource makes a source available under the key streams[].source.NAME. doc is one sentence for the JSON Schema and
// the example configuration. newConfig returns a pointer to a new struct, whose tagged fields are the source's options.
//
// A name consists of lower-case letters, digits and underscores, and starts with a letter. AddSource returns an error
// if the name is invalid or taken, or if an option has an unsupported type. Main, Run and Once then fail with that
// error too, so the caller may ignore it.
func (p *Program) AddSource(name, doc string, newConfig func() sources.Config) error {
	return p.add("source", config.Kind{Name: name, Doc: doc, New: func() any { return newConfig() }})
}

// AddSink makes a sink available under the key streams[].sinks[].NAME. It is otherwise like [Program.AddSource]. The
// keys that all sinks have, such as name and queue, are taken.
//
// Some option names have a meaning for reloads. A change of to, table or rows is refused, because the sink's progress
// belongs to its destination. A change below roll or batch takes effect through [sinks.Config.CommitAt], while the
// sink stays open. Any other change restarts the stream. An option can declare this in tags instead; see
// docs/internals/writing-connectors.md.
func (p *Program) AddSink(name, doc string, newConfig func() sinks.Config) error {
	return p.add("sink", config.Kind{Name: name, Doc: doc, New: func() any { return newConfig() }})
}

func (p *Program) add(what string, k config.Kind) error {
	if err := p.check(what, k); err != nil {
		err = fmt.Errorf("adding the %s %q: %w", what, k.Name, err)
		p.err = errors.Join(p.err, err)
		return err
	}
	p.kinds[what] = append(p.kinds[what], k)
	return nil
}

var kindName = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

func (p *Program) check(what string, k config.Kind) error {
	switch {
	case !kindName.MatchString(k.Name):
		return errors.New("the name must start with a lower-case letter, followed by lower-case letters, digits or underscores")
	case slices.ContainsFunc(p.kinds[what], func(other config.Kind) bool { return other.Name == k.Name }):
		return fmt.Errorf("the program already has a %s of this name; choose another", what)
	case what == "sink" && isSinkKey(k.Name):
		return errors.New("every sink has a key of this name; choose another")
	}
	return checkOptions(what, k)
}

// isSinkKey reports whether all sinks have this key. The key of a sink's kind is in the same mapping.
func isSinkKey(name string) bool {
	return slices.ContainsFunc(reflect.VisibleFields(reflect.TypeFor[pipeline.SinkConfig]()),
		func(f reflect.StructField) bool { return f.Tag.Get("yaml") == name })
}

// checkOptions turns the panics with which package config reports an unusable struct into errors.
func checkOptions(what string, k config.Kind) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("its options are unusable: %v", cause)
		}
	}()
	options := k.New()
	if v := reflect.ValueOf(options); v.Kind() != reflect.Pointer || v.Elem().Kind() != reflect.Struct {
		return fmt.Errorf("its function must return a non-nil pointer to a struct, not %T", options)
	}
	k.MustFit(what)
	return nil
}

// Main runs the twgd command that the process's arguments name, and exits with its exit code. It takes over the
// process: it handles SIGINT, SIGTERM and SIGHUP, and a node sets the Go memory limit. As the runtime of an
// AWS Lambda function, it serves invocations instead; see docs/production/lambda.md.
func (p *Program) Main() {
	if p.err != nil {
		fmt.Fprintln(os.Stderr, "twgd:", p.err)
		os.Exit(exit.Failed)
	}
	buildversion.Set(p.Version)
	if lambda.Started() {
		(&lambda.Function{Build: p.build(), Format: nodeconfig.Format(p.kinds)}).Serve()
		return
	}
	program := cli.Program{Build: p.build(), Format: nodeconfig.Format(p.kinds)}
	program.Main()
}

func (p *Program) build() node.Build { return node.Build{Version: p.Version, Commit: p.Commit} }
