package catalog

import (
	"context"
	"sync"
	"time"
)

// credentialAge is when vended credentials are renewed. They last at least 15 minutes.
const credentialAge = 5 * time.Minute

// Access loads one table, and keeps its storage credentials fresh. It is safe for concurrent use.
type Access struct {
	client *Client
	name   Name

	mu      sync.Mutex
	latest  *Table
	renewed time.Time
}

// NewAccess returns an Access. It does not connect.
func NewAccess(c *Client, name Name) *Access { return &Access{client: c, name: name, latest: &Table{}} }

// Load returns the current state of the table, or ErrNotFound.
func (a *Access) Load(ctx context.Context) (*Metadata, error) {
	t, err := a.client.Load(ctx, a.name)
	if err != nil {
		return nil, err
	}
	a.Keep(t)
	return t.Metadata, nil
}

// Keep takes the credentials from a response about the table.
func (a *Access) Keep(t *Table) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.latest, a.renewed = t, time.Now()
}

// Latest returns the state that was loaded last, or nil.
func (a *Access) Latest() *Metadata {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.latest.Metadata
}

// StorageProperties is like that of Table, but first renews old credentials.
func (a *Access) StorageProperties(ctx context.Context, location string) map[string]string {
	a.mu.Lock()
	stale := time.Since(a.renewed) > credentialAge
	if stale {
		a.renewed = time.Now().Add(10*time.Second - credentialAge) // paces the attempts during an outage
	}
	a.mu.Unlock()
	if stale {
		_, _ = a.Load(ctx) // the previous credentials may still work
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.latest.StorageProperties(location)
}
