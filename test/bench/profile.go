//go:build e2e

package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/pprof/profile"
)

// cpuProfile is a CPU profile of a node that is being taken.
type cpuProfile struct{ conn *net.UnixConn }

// beginProfile begins a CPU profile of the node whose data directory is in dir.
func beginProfile(dir string) (*cpuProfile, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: filepath.Join(dir, "data/twgd.sock")})
	if err != nil {
		return nil, err
	}
	if _, err := io.WriteString(conn, "GET /debug/pprof/profile?seconds=3600 HTTP/1.1\r\nHost: node\r\n\r\n"); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &cpuProfile{conn}, nil
}

// end ends the profile. A request is cancelled once its sender has closed his half of the
// connection, and then answered with what was found.
func (p *cpuProfile) end() (*profile.Profile, error) {
	defer p.conn.Close()
	if err := p.conn.CloseWrite(); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(p.conn), nil)
	if err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("profile: the node answers %s", resp.Status)
	}
	found, err := profile.Parse(resp.Body)
	if err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	return found, nil
}

// saveHeapProfile writes the live heap of the node whose data directory is in dir to a file.
func saveHeapProfile(dir, file string) error {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, "data/twgd.sock"))
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://node/debug/pprof/heap?gc=1")
	if err != nil {
		return fmt.Errorf("heap profile: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("heap profile: the node answers %s", resp.Status)
	}
	body, err := io.ReadAll(resp.Body)
	return errors.Join(err, os.WriteFile(file, body, 0o644))
}

// keepProfile writes a profile into the directory of -profile, if there is one, in place of the
// last pass's.
func (b *bench) keepProfile(name string, p *profile.Profile) error {
	if b.profile == "" {
		return nil
	}
	f, err := os.Create(filepath.Join(b.profile, strings.NewReplacer(" + ", "-", ", ", "-").Replace(name)+".pprof"))
	if err != nil {
		return err
	}
	return errors.Join(p.Write(f), f.Close())
}
