package node

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/pipeline"
)

// guards are the running nodes of a cluster with the stream s. A nil guard is a node of an earlier release.
type guards map[string]*storeGuard

func (all guards) ask(ctx context.Context, question string) (answers [][]byte) {
	for _, g := range all {
		var body []byte
		if g != nil {
			body, _ = (&Node{streams: &streams{guard: g}}).answer(ctx, question)
		}
		answers = append(answers, body)
	}
	return answers
}

// start adds a node, and returns a check of its next attempt to open the stream. An empty want means success.
func (all guards) start(t *testing.T, node, dir string) func(want string) {
	g := &storeGuard{node: node, ask: all.ask, roster: func() roster { return roster{joining: true, invited: true} }}
	g.configure([]pipeline.Config{{Name: "s", Raw: pipeline.RawConfig{To: config.Directory(dir)}}})
	all[node] = g
	admit := g.admission("s")
	return func(want string) {
		t.Helper()
		time.Sleep(surveyFor)
		if err := admit(t.Context()); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("node %s: %v, want %q", node, err, want)
		}
	}
}

func foundedStore(t *testing.T) string {
	dir := t.TempDir()
	if err := errors.Join(os.Mkdir(dir+"/s", 0o755), os.WriteFile(dir+"/s/_stream", []byte("equal"), 0o644)); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCopyOfAStoreIsRefusedButAnAliasIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all, store, alias := guards{}, foundedStore(t), filepath.Join(t.TempDir(), "alias")
		if err := os.Symlink(store, alias); err != nil {
			t.Fatal(err)
		}
		all.start(t, "a", store)("")
		copied := all.start(t, "b", foundedStore(t))
		copied("is not that of a;")
		all.start(t, "c", alias)("")
		delete(all, "a")
		delete(all, "c")
		copied("is not that of a;")
		if left, _ := filepath.Glob(store + "/_probe*"); len(left) > 0 {
			t.Errorf("markers are left: %v", left)
		}
	})
}

func TestNodesThatStartTogetherOpenAtMostOneStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := guards{}
		empty := all.start(t, "a", t.TempDir())
		empty("waiting for another node")
		all.start(t, "b", t.TempDir())("is not that of a;")
		empty("is not that of b;")
		founded := all.start(t, "b", foundedStore(t))
		empty("is not that of b;")
		founded("")
	})
}

func TestEarlierReleaseDoesNotHoldUpANewStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { guards{"old": nil}.start(t, "a", t.TempDir())("") })
}

func TestUncheckedStoreInUseDelaysAStream(t *testing.T) {
	if err := judgeStores("s", true, map[string]peerStore{"a": {admitted: true}}); err == nil || errors.Is(err, pipeline.ErrRefused) {
		t.Errorf("got %v", err)
	}
}

func TestFailedSurveyAdmitsNoOtherStore(t *testing.T) {
	for _, r := range []roster{{joining: true}, {running: []string{"a", "c"}}} {
		for _, wrong := range []string{t.TempDir(), foundedStore(t)} {
			synctest.Test(t, func(t *testing.T) {
				all := guards{}
				all.start(t, "a", foundedStore(t))("")
				all.start(t, "c", wrong)
				opens, reachable := all.start(t, "b", wrong), time.Now().Add(surveyPatience/2)
				all["b"].roster = func() roster { return r }
				all["b"].ask = func(ctx context.Context, question string) [][]byte {
					if time.Now().Before(reachable) {
						return guards{"c": all["c"]}.ask(ctx, question)
					}
					return all.ask(ctx, question)
				}
				opens("is not that of a;")
			})
		}
	}
}

func TestFirstNodeOfANewClusterRunsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := guards{}
		opens := all.start(t, "a", t.TempDir())
		all["a"].roster = func() roster { return roster{joining: true} }
		opens("")
	})
}
