package admin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
)

// PasswordVariable is the environment variable with the password for Remote.
const PasswordVariable = "TWGD_HTTP_PASSWORD"

// ErrPassword means that a remote node has answered with HTTP 401.
var ErrPassword = errors.New("refuses the password")

// largestView limits the response of a remote node.
const largestView = 256 << 20

// Remote returns a client that reads the views on a node's HTTP port. It cannot run commands.
func Remote(address string) (*Client, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" {
		return nil, errors.New("expected the address of node.http, such as http://twgd-0:7480") // the text may have a password
	}
	if u.User != nil {
		return nil, fmt.Errorf("the address must have no user or password; set %s", PasswordVariable)
	}
	return &Client{remote: u}, nil
}

func (c *Client) getRemote(ctx context.Context, view string) (code int, body []byte, _ error) {
	path, query, _ := strings.Cut(view, "?")
	address := c.remote.JoinPath(path)
	address.RawQuery = query
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address.String(), nil)
	if err != nil {
		return 0, nil, err
	}
	if password := os.Getenv(PasswordVariable); password != "" {
		req.SetBasicAuth("twgd", password)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusOK:
		body, err = io.ReadAll(io.LimitReader(resp.Body, largestView))
	case http.StatusUnauthorized:
		err = fmt.Errorf("%s %w; set %s to its node.http_password", c.remote, ErrPassword, PasswordVariable)
	default:
		err = fmt.Errorf("%s answers with HTTP %d; check that it is the address of node.http", c.remote, resp.StatusCode)
	}
	return resp.StatusCode, body, err
}
