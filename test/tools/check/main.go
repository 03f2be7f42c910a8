// Check runs the stages of "make ci" and "make ci-full", and reports where the time went.
//
//	check [-records DIR [-only TARGETS]] [-budget TIME] [-settings TEXT] -logs DIR MAKE STAGE...
//	check gotest GO ARG...
//	check save|load DIR
//
// A stage is a list of make targets, which run in order. In "a b + c", c runs beside a and b. In "a b / c",
// it does so at the lowest priority, and must not be sensitive to timing.
//
// With -records, passes are recorded under a hash of the source tree, and a later run does only what is
// missing. The Makefile calls the second form in place of "go test", which does the same for each package
// and for each test named Test..._Long, under a hash of only the files that the package depends on; see
// inputs.txt. With -only, the other targets always run.
//
// The third form copies the passes in DIR to or from a file in the source tree, so that another machine can continue.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
)

func main() {
	var err error
	switch {
	case len(os.Args) > 2 && os.Args[1] == "gotest":
		err = goTest(os.Args[2], os.Args[3:], os.Stdout)
	case len(os.Args) == 3 && os.Args[1] == "save":
		err = records{Dir: os.Args[2]}.save(savedFile, os.Stdout)
	case len(os.Args) == 3 && os.Args[1] == "load":
		err = records{Dir: os.Args[2]}.load(savedFile, os.Stdout)
	default:
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
		err = check(ctx, os.Args[1:], os.Stdout)
		stop()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "check:", err)
		os.Exit(1)
	}
}

func check(ctx context.Context, args []string, out io.Writer) error {
	flags := flag.NewFlagSet("check", flag.ContinueOnError)
	logs := flags.String("logs", "", "`directory` for the output of go test -json")
	dir := flags.String("records", "", "`directory` of recorded passes; if empty, everything runs")
	only := flags.String("only", "", "record only these `targets`, separated by spaces")
	budget := flags.Duration("budget", 0, "stop after this `time`; 0 means no limit")
	settings := flags.String("settings", "", "`text` that a recorded pass must share with this run")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if flags.NArg() < 2 || *logs == "" {
		return errors.New("usage: check -logs DIR MAKE STAGE")
	}
	if *budget > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, *budget)
		defer cancel()
	}
	kept, err := openRecords(*dir, *settings)
	if err != nil {
		return err
	}
	r := &runner{make: flags.Arg(0), logs: *logs, records: kept, only: strings.Fields(*only), out: out, results: map[string]result{}}
	return r.runAll(ctx, parseStages(flags.Args()[1:]))
}
