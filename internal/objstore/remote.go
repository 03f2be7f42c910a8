package objstore

import (
	"crypto/x509"
	"net/http"
	"net/url"
	"slices"
	"sync"
)

// remote is what the open locations in one bucket share. Credentials are not, since they are part of each request.
type remote struct {
	name      string         // the location without its prefix
	roots     *x509.CertPool // nil for the system's
	transport http.RoundTripper
	verdict   verdict
	users     int // guarded by remotes
}

var remotes struct {
	sync.Mutex
	open []*remote
}

// joinRemote returns the remote of a location. t becomes its transport if it is new. The last call of leave
// closes its idle connections.
func joinRemote(u *url.URL, opt Options, t *http.Transport) (r *remote, leave func()) {
	if opt.transport != nil {
		return &remote{transport: opt.transport}, func() {}
	}
	r = &remote{name: u.Scheme + "://" + u.Host + "?" + u.Query().Encode(), transport: t}
	if t.TLSClientConfig != nil {
		r.roots = t.TLSClientConfig.RootCAs
	}
	remotes.Lock()
	defer remotes.Unlock()
	if i := slices.IndexFunc(remotes.open, func(o *remote) bool { return o.name == r.name && o.roots.Equal(r.roots) }); i >= 0 {
		r = remotes.open[i]
	} else {
		remotes.open = append(remotes.open, r)
	}
	r.users++
	return r, sync.OnceFunc(r.leave)
}

func (r *remote) leave() {
	remotes.Lock()
	r.users--
	last := r.users == 0
	remotes.open = slices.DeleteFunc(remotes.open, func(o *remote) bool { return o.users == 0 })
	remotes.Unlock()
	if last {
		(&http.Client{Transport: r.transport}).CloseIdleConnections()
	}
}
