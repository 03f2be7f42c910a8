package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// imageUser is the user and the group of the container: a number, since Kubernetes cannot tell
// whether a name is root. It is the one that other images without a shell use.
const imageUser = 65532

// image makes an OCI layout with one index over the Linux platforms, packed as a tar. An engine
// that does not read OCI layouts finds manifest.json, the list that "docker save" writes.
func (r *release) image(context.Context) error {
	index := mutate.IndexMediaType(empty.Index, types.OCIImageIndex)
	var loads []load
	for _, p := range r.platforms {
		if p.os != "linux" {
			continue
		}
		img, err := r.imageFor(p)
		if err != nil {
			return err
		}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: img,
			Descriptor: v1.Descriptor{Platform: &v1.Platform{OS: p.os, Architecture: p.arch}}})
		l, err := r.loadOf(p, img)
		if err != nil {
			return err
		}
		loads = append(loads, l)
	}
	dir := filepath.Join(r.work, "image")
	at, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	name := map[string]string{"org.opencontainers.image.ref.name": r.version, "io.containerd.image.name": "docker.io/library/twgd:" + r.version}
	if err := at.AppendIndex(index, layout.WithAnnotations(name)); err != nil {
		return err
	}
	list, err := json.Marshal(loads)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "manifest.json"), list, 0o644); err != nil {
		return err
	}
	entries, err := filesBelow(dir)
	if err != nil {
		return err
	}
	return r.create("twgd_"+r.version+"_image.tar", func(w io.Writer) error { return writeTar(w, r.time, entries) })
}

// imageOnly makes the image of a program that is already built, and the chart that refers to it.
func (r *release) imageOnly(ctx context.Context, program string) error {
	p, err := r.preparePrebuilt(ctx, "-image")
	if err != nil {
		return err
	}
	if err := checkMachine(p, program); err != nil {
		return err
	}
	if program, err = filepath.Abs(program); err != nil {
		return err
	}
	if err := os.Symlink(program, r.binaryPath(p)); err != nil {
		return err
	}
	if err := r.image(ctx); err != nil {
		return err
	}
	return r.chart(ctx)
}

// load is an element of manifest.json.
type load struct {
	Config   string
	RepoTags []string
	Layers   []string
}

// loadOf names an image. Only one can have the plain name in an engine without indexes.
func (r *release) loadOf(p platform, img v1.Image) (l load, err error) {
	l.RepoTags = []string{"twgd:" + r.version}
	if p.arch != "amd64" {
		l.RepoTags[0] += "-" + p.arch
	}
	m, err := img.Manifest()
	if err != nil {
		return l, err
	}
	l.Config = "blobs/sha256/" + m.Config.Digest.Hex
	for _, layer := range m.Layers {
		l.Layers = append(l.Layers, "blobs/sha256/"+layer.Digest.Hex)
	}
	return l, nil
}

// imageFor makes the image of one platform: the program, certificates, and folders to write to.
func (r *release) imageFor(p platform) (v1.Image, error) {
	var files bytes.Buffer
	err := writeTar(&files, r.time, []entry{
		{name: "etc/", mode: 0o755},
		{name: "etc/ssl/", mode: 0o755},
		{name: "etc/ssl/certs/", mode: 0o755},
		{name: "etc/ssl/certs/ca-certificates.crt", mode: 0o644, data: certificates()},
		{name: "tmp/", mode: 0o1777},
		{name: "usr/", mode: 0o755},
		{name: "usr/bin/", mode: 0o755},
		{name: "usr/bin/twgd", mode: 0o755, from: r.binaryPath(p)},
		{name: "usr/share/", mode: 0o755},
		{name: "usr/share/doc/", mode: 0o755},
		{name: "usr/share/doc/twgd/", mode: 0o755},
		{name: "usr/share/doc/twgd/" + thirdParty, mode: 0o644, from: r.thirdPartyPath(p)},
		{name: "var/", mode: 0o755},
		{name: "var/lib/", mode: 0o755},
		{name: "var/lib/twgd/", mode: 0o750, owner: imageUser},
	})
	if err != nil {
		return nil, err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil },
		tarball.WithCompressedCaching, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	created := v1.Time{Time: r.time}
	img, err := mutate.ConfigFile(mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON), &v1.ConfigFile{
		OS: p.os, Architecture: p.arch, Created: created, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:         fmt.Sprintf("%d:%d", imageUser, imageUser),
			Entrypoint:   []string{"/usr/bin/twgd"},
			Env:          []string{"PATH=/usr/bin"},
			WorkingDir:   "/",
			ExposedPorts: map[string]struct{}{"7480/tcp": {}, "7481/tcp": {}, "7482/tcp": {}, "7482/udp": {}},
			Labels: map[string]string{"org.opencontainers.image.title": "twgd", "org.opencontainers.image.version": r.version,
				"org.opencontainers.image.revision": r.commit},
		},
	})
	if err != nil {
		return nil, err
	}
	return mutate.Append(img, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make dist"}})
}

// certificates are the authorities that Mozilla trusts, in the version that go.sum pins. Limits that
// X.509 cannot express, such as a last date of issue, are lost, as in Debian's ca-certificates.
func certificates() []byte {
	var out bytes.Buffer
	for root := range bundle.Roots() {
		_ = pem.Encode(&out, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}) // a buffer takes everything
	}
	return out.Bytes()
}

// filesBelow lists a folder in the order of names.
func filesBelow(dir string) (entries []entry, err error) {
	err = filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == dir {
			return err
		}
		name := filepath.ToSlash(strings.TrimPrefix(path, dir+string(filepath.Separator)))
		if d.IsDir() {
			entries = append(entries, entry{name: name + "/", mode: 0o755})
			return nil
		}
		entries = append(entries, entry{name: name, mode: 0o644, from: path})
		return nil
	})
	return entries, err
}
