// Release makes what is published of a commit: binaries, packages, an image, a chart, lists of
// components and checksums. "make dist" runs it; the same commit gives the same bytes.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// release is one commit, and where its files go.
type release struct {
	root, out string // the repository, and the folder of what is made
	work      string // files that are only needed meanwhile
	platforms []platform
	version   string // SemVer without build metadata, which tags of images and charts cannot carry
	commit    string
	time      time.Time // of the commit; every file bears it
	licence   string    // file in root, or empty
}

// platform is a system and a processor, in Go's names.
type platform struct{ os, arch string }

func (p platform) String() string { return p.os + "/" + p.arch }

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	root := flag.String("root", ".", "the repository")
	out := flag.String("out", "dist", "output directory; existing contents are removed")
	platforms := flag.String("platforms", "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64", "target platforms")
	lambda := flag.String("lambda", "", "only make the Lambda package of this `program`, which is already built")
	image := flag.String("image", "", "only make the chart and the image of this `program`, which is already built")
	flag.Parse()
	if err := run(ctx, *root, *out, *platforms, *lambda, *image); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, root, out, platforms, lambda, image string) (err error) {
	r := &release{}
	if r.root, err = filepath.Abs(root); err != nil {
		return err
	}
	if r.out, err = filepath.Abs(out); err != nil {
		return err
	}
	for name := range strings.SplitSeq(platforms, ",") {
		system, arch, ok := strings.Cut(name, "/")
		if !ok {
			return fmt.Errorf("-platforms: %q is not an OS/architecture pair, such as linux/amd64", name)
		}
		r.platforms = append(r.platforms, platform{system, arch})
	}
	if err := r.identify(ctx); err != nil {
		return err
	}
	if r.work, err = os.MkdirTemp("", "twgd-dist-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(r.work)) }()
	if lambda != "" {
		return r.lambdaOnly(ctx, lambda)
	}
	if image != "" {
		return r.imageOnly(ctx, image)
	}
	return r.make(ctx)
}

// preparePrebuilt prepares packaging a program that is already built, and returns its platform.
func (r *release) preparePrebuilt(ctx context.Context, option string) (platform, error) {
	if len(r.platforms) != 1 {
		return platform{}, fmt.Errorf("%s needs the program's platform, such as -platforms linux/amd64", option)
	}
	p := r.platforms[0]
	if err := errors.Join(os.MkdirAll(r.out, 0o755), os.MkdirAll(filepath.Dir(r.thirdPartyPath(p)), 0o755)); err != nil {
		return p, err
	}
	return p, r.licences(ctx, p)
}

// step makes a part of the output.
type step struct {
	name string
	make func(context.Context) error
}

// make makes everything, the checksums last: without them the folder is not complete.
func (r *release) make(ctx context.Context) error {
	say("twgd %s, commit %.12s of %s", r.version, r.commit, r.time.Format(time.DateOnly))
	if r.licence == "" {
		say("the repository has no licence file, so the artifacts contain none")
	}
	if err := os.RemoveAll(r.out); err != nil {
		return err
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	var steps []step
	for _, p := range r.platforms {
		steps = append(steps, step{"binary for " + p.String(), func(ctx context.Context) error { return r.binary(ctx, p) }})
	}
	for _, p := range r.platforms {
		if p.os == "linux" {
			steps = append(steps, step{"packages for " + p.arch, func(ctx context.Context) error { return r.packages(ctx, p) }},
				step{"Lambda package for " + p.arch, func(context.Context) error { return r.lambda(p, r.binaryPath(p)) }})
		}
	}
	steps = append(steps, step{"image", r.image}, step{"chart", r.chart})
	for i, s := range steps {
		if err := timed(fmt.Sprintf("%d/%d %s", i+1, len(steps), s.name), func() error { return s.make(ctx) }); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	if err := r.sums(); err != nil {
		return err
	}
	return r.report()
}

func say(format string, args ...any) { fmt.Printf("dist: "+format+"\n", args...) }

// timed runs a step and says how long it took, and every 15 seconds that it goes on.
func timed(name string, step func() error) error {
	began, done := time.Now(), make(chan error, 1)
	go func() { done <- step() }()
	tick := time.NewTicker(15 * time.Second)
	defer tick.Stop()
	for {
		select {
		case err := <-done:
			if err == nil {
				say("%s: %.0f s", name, time.Since(began).Seconds())
			}
			return err
		case <-tick.C:
			say("%s: working for %.0f s", name, time.Since(began).Seconds())
		}
	}
}
