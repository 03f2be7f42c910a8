package websocket

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sources"
	"github.com/stream-arrow/twgd/sources/driver"
	"github.com/stream-arrow/twgd/sources/internal/jsonpath"
	"github.com/stream-arrow/twgd/sources/internal/webtest"
	"github.com/stream-arrow/twgd/sources/sourcetest"
)

// feed runs a script for each connection.
type feed struct {
	Config
	t    *testing.T
	dial func(context.Context, string, string) (net.Conn, error)
	gate *sourcetest.Gate
	log  webtest.Log

	mu          sync.Mutex
	script      func(*peer)
	connections int
}

// peer is the server's end of a connection.
type peer struct {
	number  int // from 1
	request *http.Request
	writer  http.ResponseWriter
	conn    *websocket.Conn
}

// ws completes the handshake at its first call.
func (p *peer) ws() *websocket.Conn {
	if p.conn == nil {
		p.conn, _ = websocket.Accept(p.writer, p.request, nil)
	}
	return p.conn
}

func (p *peer) send(messages ...string) {
	for _, m := range messages {
		_ = p.ws().Write(context.Background(), websocket.MessageText, []byte(m))
	}
}

func (p *peer) read() string {
	_, data, _ := p.ws().Read(context.Background())
	return string(data)
}

// stay answers pings until the client disconnects.
func (p *peer) stay() { <-p.ws().CloseRead(context.Background()).Done() }

var bySeq = ResumeConfig{Field: "seq", Param: "after"}

// bubble runs a test with a feed, in simulated time.
func bubble(t *testing.T, name string, resume ResumeConfig, test func(*testing.T, *feed)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			every := config.Duration(20 * time.Second)
			f := &feed{t: t, gate: sourcetest.NewGate(), Config: Config{URL: "ws://feed.example.com/?key=s3cret", Resume: resume,
				AcceptLoss: resume.Field == "", MaxMessage: 1 << 10, Keepalive: KeepaliveConfig{Interval: every, Timeout: every}}}
			f.dial = webtest.Serve(t, f)
			test(t, f)
		})
	})
}

func (f *feed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	f.connections++
	p, script := &peer{number: f.connections, request: r, writer: w}, f.script
	f.mu.Unlock()
	if script(p); p.conn != nil {
		_ = p.conn.CloseNow()
	}
}

func (f *feed) serve(script func(*peer)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.script = script
}

func (f *feed) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.connections
}

func (f *feed) New(t *testing.T) sources.Source {
	c, deps := f.Config, sources.Deps{Stream: "test", Log: f.log.Logger()}
	if problems := webtest.Problems(&c); problems != "" {
		t.Fatal(problems)
	}
	o, err := newOrigin(&c, deps)
	if err != nil {
		t.Fatal(err)
	}
	o.client.Dial = f.dial
	return o.source(deps)
}

func (f *feed) start() webtest.Run { return webtest.Start(f.t, f.New(f.t), f.gate) }

func expectGaps(r webtest.Run, want ...string) {
	r.T.Helper()
	r.For(time.Minute)
	if !slices.EqualFunc(r.Gaps, want, strings.HasSuffix) {
		r.T.Fatalf("gaps are %q, want %q", r.Gaps, want)
	}
}

func seq(numbers ...int) (out []string) {
	for _, n := range numbers {
		out = append(out, fmt.Sprintf(`{"seq":%d}`, n))
	}
	return out
}

// history is a feed that starts after the token, or else with the messages that it has not sent yet.
type history struct {
	*feed
	mu       sync.Mutex
	messages []string
	sent     int
}

func (h *history) Append(_ *testing.T, records ...sources.Record) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range records {
		h.messages = append(h.messages, string(r.Value))
	}
}

func (h *history) replay(p *peer) {
	open := p.ws().CloseRead(context.Background())
	h.mu.Lock()
	next := h.sent
	h.mu.Unlock()
	if after, err := strconv.Atoi(p.request.FormValue("after")); err == nil {
		next = after + 1
	}
	for {
		select {
		case <-open.Done():
			return
		case <-time.After(100 * time.Millisecond):
		}
		h.mu.Lock()
		pending := h.messages[next:]
		next, h.sent = len(h.messages), len(h.messages)
		h.mu.Unlock()
		p.send(pending...)
	}
}

func TestConformance(t *testing.T) {
	for name, resume := range map[string]ResumeConfig{"accept_loss": {}, "resume": {Field: ".", Param: "after", Consecutive: true}} {
		for _, c := range sourcetest.NumberedCases(resume.Field != "") {
			bubble(t, name+"/"+c.Name, resume, func(t *testing.T, f *feed) {
				h := &history{feed: f}
				f.serve(h.replay)
				c.Run(t, h)
			})
		}
	}
}

func TestEachDisconnectIsOneGap(t *testing.T) {
	bubble(t, "outage, then restart", ResumeConfig{}, func(t *testing.T, f *feed) {
		f.serve(func(p *peer) {
			if p.number == 1 || p.number > 2 && p.number < 8 {
				p.writer.WriteHeader(http.StatusBadGateway)
			} else if p.send(fmt.Sprint(p.number), ""); p.number > 2 {
				p.stay()
			}
		})
		r := f.start()
		r.Expect("2", "")
		if r.ExpectHeld("HTTP 502"); len(r.Gaps) != 1 {
			t.Fatalf("gaps during the outage: %q", r.Gaps)
		}
		r.Expect("2", "", "8", "")
		expectGaps(r, "[3, 4) disconnected")
		r.Close()
		r = f.start()
		r.Expect("9", "")
		expectGaps(r, "[7, 8) disconnected")
	})
	bubble(t, "resume without a token", bySeq, func(t *testing.T, f *feed) {
		f.serve(func(p *peer) {
			if p.send(`{"id":1}`); p.number > 1 {
				p.stay()
			}
		})
		if expectGaps(f.start(), gapDisconnected); !strings.Contains(f.log.String(), "check resume.field") {
			t.Errorf("no warning in %q", &f.log)
		}
	})
}

func TestResume(t *testing.T) {
	bubble(t, "by a message, at a token that several messages share", ResumeConfig{Field: "m.at", Message: `{"from":{token}}`}, func(t *testing.T, f *feed) {
		f.Login, f.Subscribe = "login", "subscribe"
		a, b := `{"m":{"at":"x\"y"},"n":1}`, `{"m":{"at":"x\"y"},"n":2}`
		f.serve(func(p *peer) {
			p.send(p.read() + " " + p.read())
			if p.send([]string{a, b, b}[:p.number]...); p.number > 1 {
				p.stay()
			}
		})
		const resumed = `login {"from":"x\"y"}`
		r := f.start()
		r.Expect("login subscribe", a, resumed, b)
		expectGaps(r)
		r.Close()
		r = f.start()
		expectGaps(r)
		r.Expect(resumed, b)
	})
	bubble(t, "skipped numbers", ResumeConfig{Field: "seq", Param: "after", Consecutive: true}, func(t *testing.T, f *feed) {
		f.serve(func(p *peer) { p.send(seq(5, 6, 9, 11, 12)...); p.stay() })
		r := f.start()
		r.Expect(seq(5, 6, 9, 11, 12)...)
		expectGaps(r, "[3, 4) "+gapSkipped, "[5, 6) "+gapSkipped)
	})
	for answer, refuse := range map[string]func(*peer){
		"HTTP 410":        func(p *peer) { p.writer.WriteHeader(http.StatusGone) },
		"close code 4009": func(p *peer) { _ = p.ws().Close(4009, "expired") },
	} {
		bubble(t, answer, ResumeConfig{Field: "seq", Param: "after", Expired: []int{4009}}, func(t *testing.T, f *feed) {
			f.serve(func(p *peer) {
				if p.request.FormValue("after") != "" {
					refuse(p)
				} else if p.send(seq(min(p.number, 2))...); p.number > 1 {
					p.stay()
				}
			})
			r := f.start()
			r.ExpectHeld("expired (" + answer + "); set accept_loss")
			expectGaps(r)
			r.Close()
			f.AcceptLoss = true
			r = f.start()
			r.Expect(seq(2)...)
			expectGaps(r, gapExpired)
		})
	}
}

func TestMistakesInResumeAreReported(t *testing.T) {
	const noToken, ignored = "no message has a resume token", "resumed before the token"
	expectWarnings := func(f *feed, text string, want int) {
		if got := strings.Count(f.log.String(), text); got != want {
			f.t.Fatalf("%d warnings, want %d: %s", got, want, &f.log)
		}
	}
	bubble(t, "a wrong field, before any disconnect", bySeq, func(t *testing.T, f *feed) {
		all := slices.Repeat([]string{`{"sequence":1}`}, 3*tokenWithin)
		f.serve(func(p *peer) { p.send(all...); p.stay() })
		f.start().Expect(all...)
		expectWarnings(f, noToken, 1)
	})
	bubble(t, "an ignored parameter", bySeq, func(t *testing.T, f *feed) {
		f.serve(func(p *peer) {
			if p.send(seq(8, 9, 10)...); p.number > 1 {
				p.stay()
			}
		})
		f.start().Expect(seq(8, 9, 10, 8, 9, 10)...)
		expectWarnings(f, ignored, 1)
	})
	bubble(t, "none for a feed that resumes at the token", bySeq, func(t *testing.T, f *feed) {
		beats := slices.Repeat([]string{"{}"}, tokenWithin)
		f.serve(func(p *peer) {
			if p.send(seq(p.number, p.number+1)...); p.number > 1 {
				p.send(beats...)
				p.stay()
			}
		})
		f.start().Expect(append(seq(1, 2, 3), beats...)...)
		expectWarnings(f, noToken, 0)
		expectWarnings(f, ignored, 0)
	})
}

func TestOversizedMessage(t *testing.T) {
	limit, large := strings.Repeat("x", 1<<10), `{"seq":2,"text":"`+strings.Repeat("x", 1<<10)+`"}`
	bubble(t, "blocks a feed that can resume", bySeq, func(t *testing.T, f *feed) {
		all := []string{seq(1)[0], large, seq(3)[0]}
		f.serve(func(p *peer) {
			after, _ := strconv.Atoi(p.request.FormValue("after"))
			p.send(all[after:]...)
			p.stay()
		})
		r := f.start()
		expectGaps(r)
		r.ExpectHeld("exceeds max_message (1KiB)")
		r.Expect(all[0])
		r.Close()
		f.MaxMessage *= 2
		f.start().Expect(all[1:]...)
	})
	bubble(t, "is otherwise a gap", ResumeConfig{}, func(t *testing.T, f *feed) {
		f.serve(func(p *peer) { p.send(limit, large, large, "\xff{"); p.stay() })
		r := f.start()
		r.Expect(limit, "\xff{")
		expectGaps(r, "[2, 3) "+gapTooLarge, "[3, 4) "+gapTooLarge)
	})
}

func TestKeepalive(t *testing.T) {
	bubble(t, "replaces a silent connection", ResumeConfig{}, func(t *testing.T, f *feed) {
		f.serve(func(p *peer) {
			if p.send(fmt.Sprint(p.number)); p.number == 1 {
				<-t.Context().Done()
			}
			p.stay()
		})
		r := f.start()
		r.Expect("1", "2")
		r.For(time.Hour)
		if expectGaps(r, gapDisconnected); !strings.Contains(f.log.String(), errNoPong.Error()) {
			t.Errorf("no reason in %q", &f.log)
		}
	})
	bubble(t, "sends the heartbeat", ResumeConfig{}, func(t *testing.T, f *feed) {
		f.Keepalive.Message = "beat"
		f.serve(func(p *peer) { p.send(p.read() + p.read()); p.stay() })
		f.start().Expect("beatbeat")
	})
	bubble(t, "keeps a connection that twgd does not read", ResumeConfig{}, func(t *testing.T, f *feed) {
		f.MaxMessage = 1 << 20
		all := slices.Repeat([]string{strings.Repeat("x", 1<<20)}, 24)
		f.serve(func(p *peer) { p.send(all...); p.stay() })
		r := f.start()
		r.Source.Pause()
		if r.For(10 * time.Minute); r.Source.Buffered() > 20<<20 {
			t.Fatalf("%d bytes are buffered", r.Source.Buffered())
		}
		r.Source.Resume()
		r.Expect(all...)
		expectGaps(r)
	})
}

func TestRefusalsAreExplainedWithoutSecrets(t *testing.T) {
	for want, script := range map[string]func(*peer){
		"HTTP 401":                         func(p *peer) { http.Error(p.writer, p.request.RequestURI, http.StatusUnauthorized) },
		"not with a valid WebSocket":       func(p *peer) { fmt.Fprint(p.writer, p.request.RequestURI) },
		"another server":                   func(p *peer) { http.Redirect(p.writer, p.request, "ws://example.org/?key=s3cret", http.StatusFound) },
		"code 1008; check the credentials": func(p *peer) { _ = p.ws().Close(websocket.StatusPolicyViolation, p.read()) },
		"was lost":                         func(p *peer) { p.read() },
	} {
		bubble(t, want, ResumeConfig{}, func(t *testing.T, f *feed) {
			f.Login = "s3cret"
			f.serve(script)
			r := f.start()
			if all := r.ExpectHeld(want) + f.log.String() + r.Cursor(); strings.Contains(all, "s3cret") {
				t.Fatal(all)
			}
			if r.For(2 * time.Minute); f.count() > 35 {
				t.Fatalf("%d connections in two minutes", f.count())
			}
		})
	}
}

func TestCheck(t *testing.T) {
	for want, resume := range map[string]ResumeConfig{
		"accept_loss: a feed that cannot resume": {},
		"resume.field: missing":                  {Param: "after"},
		"resume.param: set exactly one":          {Field: "seq"},
		"resume.message: must contain":           {Field: "seq", Message: "{}"},
		"resume.message: {token} is replaced":    {Field: "seq", Message: `{"after":"{token}"}`},
		"resume.expired[0]":                      {Field: "seq", Param: "after", Expired: []int{200}},
	} {
		if got := webtest.Problems(&Config{Resume: resume}); !strings.HasPrefix(got, want) || strings.Contains(got, "\n") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestCursorFormat(t *testing.T) {
	const stored = `{"v":1,"open":true,"token":"MTc=","ties":"AAAAAAAAAAE="}`
	if p, err := parsePosition(stored); err != nil || !p.Open || string(p.Token) != "17" || p.cursor() != stored {
		t.Fatalf("got %+v, %v", p, err)
	}
	if _, err := parsePosition(`{"v":2}`); err == nil {
		t.Fatal("version 2 was accepted")
	}
}

// FuzzTracker checks that any messages give a cursor that fits, and from which the last one is recognized.
func FuzzTracker(f *testing.F) {
	f.Add(`{"seq":1}`+"\n"+`{"seq":"a"}`, "")
	f.Add(strings.Repeat(`{"seq":"`+strings.Repeat("<", maxToken-2)+`"}`+"\n", 40), `{"v":1,"ties":"AAAAAAAAAAE="}`)
	f.Fuzz(func(t *testing.T, messages, cursor string) {
		_, _ = parsePosition(cursor)
		tr := tracker{field: jsonpath.Path{"seq"}, consecutive: true}
		tr.connected()
		for line := range strings.Lines(messages) {
			token, _ := tr.tokenOf([]byte(line))
			if tr.skips(token); !tr.admit([]byte(line), token) {
				t.Fatalf("%q was dropped", line)
			}
			stored, err := parsePosition(tr.cursor())
			again := tracker{position: stored}
			if again.connected(); err != nil || len(tr.cursor()) > driver.MaxCursor || again.admit([]byte(line), token) != (token == nil) {
				t.Fatalf("cursor %s after %q: %v", tr.cursor(), line, err)
			}
		}
	})
}
