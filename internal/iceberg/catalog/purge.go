package catalog

import (
	"context"
	"errors"
	"net/http"
)

// Purge drops a table, and asks the catalog to delete its files. A missing table is no error.
func (c *Client) Purge(ctx context.Context, name Name) error {
	path, err := c.namespacePath(ctx, name.Namespace())
	if err == nil {
		err = c.call(ctx, http.MethodDelete, path+"/tables/"+escape(name.Table())+"?purgeRequested=true", nil, nil)
	}
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
