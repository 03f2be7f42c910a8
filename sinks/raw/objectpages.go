package raw

import "context"

const (
	smallBlock  = maxCached / 4 // a larger block is worth a request of its own
	pagesAtOnce = 16            // limits the memory of the pages that are being fetched
)

// pageKey is a range of maxCached bytes in the body of an object.
type pageKey struct {
	object *cachedObject
	index  int64
}

// fetchRange reads a range of one object's body from the store.
type fetchRange func(ctx context.Context, at, size int64) ([]byte, error)

// fetchBlock returns the bytes of one partition's commit, which are not kept. From the second small block of an object
// on, it fetches and keeps whole pages, which have the blocks of the neighboring partitions.
func (c *objectCache) fetchBlock(ctx context.Context, o *cachedObject, at, size int64, fetch fetchRange) ([]byte, error) {
	if size < smallBlock && c.isShared(o, at) {
		for index := at / maxCached; index*maxCached < at+size; index++ {
			if err := c.loadPage(ctx, pageKey{o, index}, fetch); err != nil {
				return nil, err
			}
		}
		if body := c.read(o, at, size); body != nil {
			return body, nil
		}
	}
	return fetch(ctx, at, size)
}

// isShared notes that a block is wanted, and reports whether the object's pages should be kept.
func (c *objectCache) isShared(o *cachedObject, at int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !o.wanted {
		o.wanted = true
		o.firstWanted = at
	}
	return o.firstWanted != at && !c.failed && !c.full
}

// loadPage tries to keep a page. Callers that want the same one share a request.
func (c *objectCache) loadPage(ctx context.Context, page pageKey, fetch fetchRange) error {
	c.mu.Lock()
	done, loading := c.loading[page]
	kept := page.object.page(page.index).valid()
	if !loading && !kept {
		done = make(chan struct{})
		c.loading[page] = done
	}
	c.mu.Unlock()
	switch {
	case kept:
		return nil
	case loading:
		select {
		case <-done:
		case <-ctx.Done():
		}
		return ctx.Err()
	}
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.loading, page)
		close(done)
	}()
	select {
	case c.fetching <- struct{}{}:
		defer func() { <-c.fetching }()
	case <-ctx.Done():
		return ctx.Err()
	}
	at := page.index * maxCached
	size := min(maxCached, page.object.bodySize()-at)
	body, err := fetch(ctx, at, size)
	if err == nil && int64(len(body)) == size { // else the object is truncated, which reading the block reports
		c.mu.Lock()
		defer c.mu.Unlock()
		c.storePage(page, body)
	}
	return err
}
