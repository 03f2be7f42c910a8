//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stream-arrow/twgd/test/harness"
	"github.com/stream-arrow/twgd/test/servers"
)

// TestOneNodeGrowsIsRepairedAndShrinks_Long follows docs/production/resizing.md. After each section, the cluster must load another record.
func TestOneNodeGrowsIsRepairedAndShrinks_Long(t *testing.T) {
	t.Parallel()
	page := readHowTo(t, "../production/resizing.md")
	r := newResizing(t, page)
	records := 1 // the page creates it
	for _, section := range strings.Split(page, "\n## ")[1:] {
		for _, block := range howToBlock.FindAllStringSubmatch(section, -1) {
			if block[1] == "console" {
				r.session(block[2])
			} else {
				r.follow(block[0])
			}
		}
		records++
		r.write(fmt.Sprintf("in/%d.ndjson", records), fmt.Sprintf(`{"id": %d}`+"\n", records))
		r.awaitRows(records)
	}
	r.run("N=1 twgd audit --values")
}

// resizing follows a page that runs several nodes.
type resizing struct{ *howTo }

// newResizing gives each node of the page a loopback address of its own, because the page's ports may be in use.
func newResizing(t *testing.T, page string) resizing {
	r := resizing{newHowTo(t, page)}
	ports, release, err := servers.Ports(3)
	harness.Must(t, err)
	t.Cleanup(release)
	for i, prefix := range []string{"747", "749", "750"} {
		for _, n := range []string{"${N}", "1", "2", "3", "4"} {
			r.substitute("127.0.0.1:"+prefix+n, fmt.Sprintf("127.0.0.%s:%d", n, ports[i]))
		}
	}
	return r
}

// resizingVarying matches what differs between runs, and the padding of columns, which depends on the addresses.
var resizingVarying = regexp.MustCompile(`leader twgd-\d, term \d+| +`)

// session runs the commands of a console block. It repeats `twgd members` until that prints what the page shows.
func (r resizing) session(text string) {
	stable := func(s string) string { return strings.TrimSpace(resizingVarying.ReplaceAllString(s, " ")) }
	for _, part := range strings.Split("\n"+text, "\n$ ")[1:] {
		command, want, _ := strings.Cut(part, "\n")
		look := func() (string, bool) {
			got := r.run("set -o pipefail; " + command)
			return got, stable(got) == stable(want)
		}
		switch {
		case strings.HasSuffix(command, " &"):
			r.start(strings.TrimSuffix(command, " &"))
		case strings.HasSuffix(command, "twgd members"):
			harness.Await(r, "the output\n"+want, patience, look)
		default:
			got, same := look()
			if !same {
				r.Fatalf("$ %s\n%s\nbut the page shows:\n%s", command, got, want)
			}
		}
	}
}

// start runs a node in the background, and waits until it answers. The node must exit with code 0, at the latest when the test ends.
func (r resizing) start(command string) {
	log, err := os.CreateTemp(r.bin, "log")
	harness.Must(r, err)
	defer log.Close()
	cmd := r.shell(r.Context(), "exec env "+command)
	cmd.Stderr = log
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	harness.Must(r, cmd.Start())
	r.Cleanup(func() {
		_ = cmd.Wait() // after a cancellation, it fails whatever the exit code
		if code := cmd.ProcessState.ExitCode(); code != 0 || r.Failed() {
			text, _ := os.ReadFile(log.Name())
			r.Errorf("%s exits with code %d:\n%s", command, code, text)
		}
	})
	variable, _, _ := strings.Cut(command, " ")
	r.awaitOutput(variable+" twgd members", func(out string) bool { return strings.Contains(out, "leader twgd-") })
}

// auditedRows matches the number of rows that an audit has counted in one partition.
var auditedRows = regexp.MustCompile(`(\d+) of \d+ +sink`)

// awaitRows waits until an audit passes, and counts exactly some number of rows.
func (r resizing) awaitRows(want int) {
	r.awaitOutput("N=1 twgd audit --rows", func(out string) bool {
		rows := 0
		for _, m := range auditedRows.FindAllStringSubmatch(out, -1) {
			n, err := strconv.Atoi(m[1])
			harness.Must(r, err)
			rows += n
		}
		return rows == want
	})
}

// awaitOutput repeats a command until it succeeds with an acceptable output.
func (r resizing) awaitOutput(command string, accept func(out string) bool) {
	harness.Await(r, "the expected output of "+command, patience, func() (string, bool) {
		ctx, cancel := context.WithTimeout(r.Context(), patience)
		defer cancel()
		out, err := r.shell(ctx, command).CombinedOutput()
		return string(out), err == nil && accept(string(out))
	})
}
