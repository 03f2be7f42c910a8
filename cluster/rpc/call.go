package rpc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"github.com/stream-arrow/twgd/fsm/members"
)

// Bounds of calls. A peer is dead when it has answered nothing for silentFor and then not the
// question whether it is there, for answerFor: a call ends then, whatever its deadline.
const (
	callFor   = 10 * time.Second // a call without a deadline
	callMost  = time.Minute      // no handler runs longer
	silentFor = time.Second
	answerFor = 1500 * time.Millisecond
	idleFor   = time.Minute // a connection that no call uses
	textMost  = 4 << 10     // bytes of an error's text
)

// Headers of calls. The body is the question, or the answer, as it is.
const (
	headServer  = "Twgd-Server"     // the sender's server id
	headCluster = "Twgd-Cluster-Id" // the sender's cluster id, 32 hex digits
	headTimeout = "Twgd-Timeout"    // what is left of the caller's deadline, in milliseconds
	headCode    = "Twgd-Code"       // of a RemoteError
)

func (p *Port) newClient() *http.Transport {
	return &http.Transport{
		DialContext:            p.dialCall,
		Protocols:              bareHTTP2(),
		HTTP2:                  &http.HTTP2Config{SendPingTimeout: silentFor, PingTimeout: answerFor, WriteByteTimeout: silentFor + answerFor},
		DisableCompression:     true,
		MaxResponseHeaderBytes: 16 << 10,
	}
}

// bareHTTP2 is HTTP/2 without TLS, which is below it.
func bareHTTP2() *http.Protocols {
	var p http.Protocols
	p.SetUnencryptedHTTP2(true)
	return &p
}

// Call sends a call to a peer and returns its answer. The call ends at ctx's deadline (after 10 s
// if it has none), and within 3 s if the peer falls silent. Errors are typed: see the package.
func (p *Port) Call(ctx context.Context, address, method string, body []byte) ([]byte, error) {
	if len(body) > MaxBody {
		return nil, &RemoteError{Code: CodeTooLarge, Text: fmt.Sprintf("request of %d bytes is too large", len(body))}
	}
	if _, has := ctx.Deadline(); !has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callFor)
		defer cancel()
	}
	answer, leave, err := p.roundTrip(ctx, address, p.request(ctx, address, method, body))
	if err != nil {
		return nil, p.unreached(ctx, address, err)
	}
	defer leave()
	defer answer.Body.Close()
	return p.answer(ctx, address, answer)
}

func (p *Port) request(ctx context.Context, address, method string, body []byte) *http.Request {
	r := &http.Request{
		Method:        http.MethodPost,
		URL:           &url.URL{Scheme: "http", Host: address, Path: "/" + method},
		Header:        http.Header{},
		Body:          io.NopCloser(bytes.NewReader(body)),
		ContentLength: int64(len(body)),
	}
	p.say(r.Header)
	if end, has := ctx.Deadline(); has {
		r.Header.Set(headTimeout, strconv.FormatInt(max(1, time.Until(end).Milliseconds()), 10))
	}
	return r.WithContext(ctx)
}

// say adds the server id and the cluster id of this node to a call.
func (p *Port) say(h http.Header) {
	if id := p.o.ServerID(); id != "" {
		h.Set(headServer, id)
	}
	if f := p.o.ClusterID(); f != (members.ClusterID{}) {
		h.Set(headCluster, f.String())
	}
}

// unreached turns an error of the HTTP client into one that names the peer.
func (p *Port) unreached(ctx context.Context, address string, err error) error {
	if typed(err) || errors.As(err, new(ErrUnreachable)) {
		return err
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return ErrUnreachable{Address: address, Err: err}
}

// answer reads what a peer has answered.
func (p *Port) answer(ctx context.Context, address string, r *http.Response) ([]byte, error) {
	if r.StatusCode == http.StatusOK {
		body, err := readAll(io.LimitReader(r.Body, MaxBody+1), r.ContentLength)
		switch {
		case err != nil:
			return nil, p.unreached(ctx, address, err)
		case len(body) > MaxBody:
			return nil, &RemoteError{Code: CodeTooLarge, Text: "the response from " + address + " is too large"}
		}
		return body, nil
	}
	if theirs := clusterIDOf(r.Header); theirs != (members.ClusterID{}) && r.StatusCode == http.StatusConflict {
		err := ErrClusterID{Theirs: theirs, Ours: p.o.ClusterID(), Address: address}
		p.refused(Refusal{Address: address, Reason: err})
		return nil, err
	}
	text, err := io.ReadAll(io.LimitReader(r.Body, textMost))
	if err != nil {
		return nil, p.unreached(ctx, address, err)
	}
	return nil, &RemoteError{Code: r.Header.Get(headCode), Text: string(text)}
}

// clusterIDOf reads the cluster id of a header; zero if there is none, or what is there is no such
// id.
func clusterIDOf(h http.Header) (c members.ClusterID) {
	_ = c.UnmarshalText([]byte(h.Get(headCluster)))
	return c
}

// method is one thing that may be asked.
type method struct {
	handler Handler
	open    bool // whatever the cluster id of the caller
}

// Handle answers a method, of peers of our cluster and of peers that know of none yet. Call it
// before Run. A method is one word.
func (p *Port) Handle(name string, h Handler) { p.methods[name] = method{handler: h} }

// HandleOpen is Handle for what nodes ask to find out which cluster they belong to: it answers
// those of another cluster id too.
func (p *Port) HandleOpen(name string, h Handler) { p.methods[name] = method{handler: h, open: true} }

func (p *Port) newServer() *http.Server {
	return &http.Server{
		Handler:   http.HandlerFunc(p.serve),
		Protocols: bareHTTP2(),
		HTTP2: &http.HTTP2Config{MaxConcurrentStreams: 1024, MaxReceiveBufferPerStream: MaxBody, MaxReceiveBufferPerConnection: 8 * MaxBody,
			SendPingTimeout: silentFor, PingTimeout: answerFor, WriteByteTimeout: callFor},
		ReadHeaderTimeout: greetFor,
		IdleTimeout:       2 * idleFor,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          log.New(lines{p.o.Log}, "", 0),
		BaseContext:       func(net.Listener) context.Context { return p.life },
		ConnContext:       func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
	}
}

type connKey struct{}

// serve answers one call.
func (p *Port) serve(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	if p.mu.closed {
		p.mu.Unlock()
		panic(http.ErrAbortHandler) // returning would send an empty success
	}
	p.jobs.Add(1)
	p.mu.Unlock()
	defer p.jobs.Done()
	answer, err := p.carryOut(w, r)
	p.say(w.Header())
	if err == nil {
		_, _ = w.Write(answer)
		return
	}
	w.Header().Set(headCode, err.code)
	w.WriteHeader(err.status)
	_, _ = io.WriteString(w, err.text[:min(len(err.text), textMost)])
}

// denial is an answer that says no.
type denial struct {
	status     int
	code, text string
}

func (p *Port) carryOut(w http.ResponseWriter, r *http.Request) ([]byte, *denial) {
	from, err := whoAsks(r)
	if err != nil {
		return nil, &denial{http.StatusBadRequest, CodeInvalid, err.Error()}
	}
	name := strings.TrimPrefix(r.URL.Path, "/")
	m, known := p.methods[name]
	if !known {
		return nil, &denial{http.StatusNotFound, CodeUnknown, fmt.Sprintf("this version of twgd does not support the call %q", name)}
	}
	if ours := p.o.ClusterID(); !m.open && differ(ours, from.ClusterID) {
		reason := ErrClusterID{Theirs: from.ClusterID, Ours: ours, Address: from.Addr}
		p.refused(Refusal{Address: from.Addr, Inbound: true, Reason: reason})
		return nil, &denial{http.StatusConflict, CodeInvalid, reason.Error()}
	}
	limit := allowed(r.Header.Get(headTimeout))
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	defer cancel()
	_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(limit))
	body, err := readAll(http.MaxBytesReader(w, r.Body, MaxBody), r.ContentLength)
	if err != nil {
		return nil, &denial{http.StatusRequestEntityTooLarge, CodeTooLarge, "reading the request: " + err.Error()}
	}
	return denialOf(p.ask(ctx, m, name, from, body))
}

// readAll reads to the end what says to have so many bytes, into memory that is taken once.
func readAll(r io.Reader, length int64) ([]byte, error) {
	var b bytes.Buffer
	b.Grow(int(min(max(length, 0), MaxBody)) + bytes.MinRead)
	_, err := b.ReadFrom(r)
	return b.Bytes(), err
}

// ask calls a handler. If the handler panics, the call fails and the panic is logged; net/http
// would hide it.
func (p *Port) ask(ctx context.Context, m method, name string, from Peer, body []byte) (answer []byte, err error) {
	defer func() {
		if r := recover(); r != nil {
			p.o.Log.Error("internal error in a cluster call", "method", name, "peer", from.Name, "panic", r, "stack", string(debug.Stack()))
			err = fmt.Errorf("internal error in %s; see the remote node's log", name)
		}
	}()
	return m.handler(ctx, from, body)
}

// denialOf makes of what a handler returned what the caller gets.
func denialOf(answer []byte, err error) ([]byte, *denial) {
	var coded *RemoteError
	switch {
	case errors.As(err, &coded):
		return nil, &denial{http.StatusUnprocessableEntity, coded.Code, coded.Text}
	case err != nil:
		return nil, &denial{http.StatusUnprocessableEntity, CodeFailed, err.Error()}
	case len(answer) > MaxBody:
		return nil, &denial{http.StatusUnprocessableEntity, CodeTooLarge, fmt.Sprintf("response of %d bytes is too large", len(answer))}
	}
	return answer, nil
}

// differ reports whether two cluster ids are known and are two.
func differ(a, b members.ClusterID) bool {
	return a != b && a != members.ClusterID{} && b != members.ClusterID{}
}

// whoAsks returns the caller. Its name is proved; a server id must be one of that name.
func whoAsks(r *http.Request) (Peer, error) {
	c, ok := r.Context().Value(connKey{}).(*conn)
	if !ok {
		return Peer{}, errNoNode
	}
	from := Peer{Name: c.peer, ServerID: r.Header.Get(headServer), ClusterID: clusterIDOf(r.Header), Addr: c.RemoteAddr().String()}
	return from, checkServerID(from.ServerID, c.peer)
}

// checkServerID holds a server id against the name that its owner has proved.
func checkServerID(id, name string) error {
	if id != "" && !strings.HasPrefix(id, name+"~") {
		return fmt.Errorf("server id %.200q does not belong to node %s", id, name)
	}
	return nil
}

// allowed reads how long a caller waits.
func allowed(header string) time.Duration {
	ms, err := strconv.ParseUint(header, 10, 31)
	if err != nil {
		return callFor
	}
	return min(time.Duration(ms)*time.Millisecond, callMost)
}

// lines logs the lines of net/http at debug level.
type lines struct{ log *slog.Logger }

func (l lines) Write(b []byte) (int, error) {
	l.log.Debug("cluster port error", "line", strings.TrimSpace(string(b)))
	return len(b), nil
}
