//go:build e2e

package e2e

import (
	"bufio"
	"context"
	"debug/elf"
	"io"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stream-arrow/twgd/test/harness"
)

func TestProgramIsStatic(t *testing.T) {
	f, err := elf.Open(suite.Program)
	harness.Must(t, err)
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type == elf.PT_INTERP {
			t.Error("the program asks for a dynamic linker")
		}
	}
}

// TestStart: /live and, with manual partitions, /ready answer within half a second of the process's
// start. The best start within a minute counts, since others use the machine too.
func TestStart(t *testing.T) {
	topic := suite.Topic(t, 3, nil)
	c := suite.Stream(topic, "file://"+harness.Dir(t))
	c.Source.Kafka.Topics, c.Source.Kafka.Group = nil, ""
	c.Source.Kafka.Partitions = map[string][]int32{topic.Name: {0, 1, 2}}
	n := suite.Node(t, "n", c)
	const limit = 500 * time.Millisecond
	live, ready := time.Hour, time.Hour
	for first := time.Now(); max(live, ready) > limit && time.Since(first) < time.Minute; {
		begin := time.Now()
		n.Start()
		live = min(live, answers(t, n, "/live", begin))
		ready = min(ready, answers(t, n, "/ready", begin))
		n.Kill()
	}
	t.Logf("/live after %v, /ready after %v", live, ready)
	if max(live, ready) > limit {
		t.Errorf("/live answers after %v, /ready after %v", live, ready)
	}
}

// answers waits until path answers 200, and returns how long after begin that is.
func answers(t *testing.T, n *harness.Node, path string, begin time.Time) time.Duration {
	t.Helper()
	harness.Await(t, path+" to answer 200", patience, func() (string, bool) {
		resp, err := http.Get(n.Address() + path)
		if err != nil {
			return err.Error(), false
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return string(body), resp.StatusCode == http.StatusOK
	})
	return time.Since(begin)
}

// TestHangupReloadsTheConfiguration_Long: the end of a terminal does not end a node, which reads its
// configuration again.
func TestHangupReloadsTheConfiguration_Long(t *testing.T) {
	t.Parallel()
	b := lay(t, 1, nil)
	b.node.Start()
	b.Send(harness.Plain(0, 5, 10)...)
	b.complete(5)
	b.node.Hangup()
	b.node.Says(patience, "configuration reloaded")
	b.Send(harness.Plain(0, 5, 10)...)
	b.complete(10)
	b.stop()
}

// TestHangupEndsADemo_Long: a demo ends as by SIGTERM, with its summary.
func TestHangupEndsADemo_Long(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	caught := make(chan os.Signal, 1) // else a demo below nohup inherits that SIGHUP is ignored
	signal.Notify(caught, syscall.SIGHUP)
	defer signal.Stop(caught)
	cmd := exec.CommandContext(ctx, suite.Program, "demo", "--dir", harness.Dir(t))
	out, err := cmd.StdoutPipe()
	harness.Must(t, err)
	harness.Must(t, cmd.Start())
	const progress = "s  produced "
	said := ""
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), progress) && !strings.Contains(said, progress) {
			harness.Must(t, cmd.Process.Signal(syscall.SIGHUP))
		}
		said += lines.Text() + "\n"
	}
	if err := cmd.Wait(); err != nil || !strings.Contains(said, "every offset is accounted for") {
		t.Errorf("the demo ended with %v:\n%s", err, said)
	}
}
