//go:build e2e

package compat

import (
	"archive/zip"
	"bytes"
	"errors"
	"go/token"
	"go/types"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"

	"github.com/stream-arrow/twgd/test/harness"
)

const module = "github.com/stream-arrow/twgd"

// product returns the packages of the source tree, except those below test.
var product = sync.OnceValues(func() ([]*packages.Package, error) {
	all, err := packages.Load(&packages.Config{Dir: *source, Mode: packages.NeedName}, "./...")
	if err != nil {
		return nil, err
	}
	var paths []string
	for _, p := range all {
		if !strings.HasPrefix(p.PkgPath, module+"/test/") {
			paths = append(paths, p.PkgPath)
		}
	}
	all, err = packages.Load(&packages.Config{Dir: *source, Mode: packages.NeedName | packages.NeedTypes | packages.NeedSyntax}, paths...)
	if err == nil && packages.PrintErrors(all) > 0 {
		err = errors.New("the source tree does not compile")
	}
	return all, err
})

func publicPackages(t *testing.T) []*packages.Package {
	all, err := product()
	harness.Must(t, err)
	return slices.DeleteFunc(slices.Clone(all), func(p *packages.Package) bool {
		return p.Name == "main" || strings.Contains(p.PkgPath+"/", "/internal/")
	})
}

func TestGoAPI(t *testing.T) {
	parallelUnlessRecording(t)
	eachRelease(t, recordAPI, func(t *testing.T, release string) {
		var current []*types.Package
		for _, p := range publicPackages(t) {
			current = append(current, p.Types)
		}
		for _, change := range incompatible(readAPI(t, release), current) {
			t.Error(change)
		}
	})
}

// A recording covers the packages that publicPackages returns, and app is the only one below cmd.
func TestAppIsRecorded(t *testing.T) {
	if !slices.ContainsFunc(publicPackages(t), func(p *packages.Package) bool { return p.PkgPath == module+"/cmd/twgd/app" }) {
		t.Error("a recording of the Go API would leave out cmd/twgd/app")
	}
}

func incompatible(released, current []*types.Package) (changes []string) {
	report := apidiff.ModuleChanges(&apidiff.Module{Path: module, Packages: released}, &apidiff.Module{Path: module, Packages: current})
	for _, c := range report.Changes {
		if !c.Compatible {
			changes = append(changes, c.Message)
		}
	}
	return changes
}

func recordAPI(t *testing.T, release string) {
	var b bytes.Buffer
	archive := zip.NewWriter(&b)
	for _, p := range publicPackages(t) {
		w, err := archive.CreateHeader(&zip.FileHeader{Name: p.PkgPath + ".x", Method: zip.Store})
		harness.Must(t, err)
		harness.Must(t, gcexportdata.Write(w, token.NewFileSet(), p.Types)) // an empty file set leaves out this machine's paths
	}
	harness.Must(t, archive.Close())
	// Packages repeat their dependencies, so the archive is compressed as a whole.
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	harness.Must(t, err)
	writeFile(t, filepath.Join(release, "api.zip.zst"), string(encoder.EncodeAll(b.Bytes(), nil)))
}

func readAPI(t *testing.T, release string) (out []*types.Package) {
	b, err := zstd.DecodeTo(nil, []byte(readFile(t, release, "api.zip.zst")))
	harness.Must(t, err)
	archive, err := zip.NewReader(bytes.NewReader(b), int64(len(b)))
	harness.Must(t, err)
	for _, file := range archive.File {
		r, err := file.Open()
		harness.Must(t, err)
		imports := standardAliases()
		p, err := gcexportdata.Read(r, token.NewFileSet(), imports, strings.TrimSuffix(file.Name, ".x"))
		harness.Must(t, errors.Join(err, r.Close()))
		followMoves(imports)
		out = append(out, p)
	}
	return out
}

func TestRemovedGoNameIsReported(t *testing.T) {
	release := filepath.Join(releases, "0.1.0")
	with, without := readAPI(t, release), readAPI(t, release)
	with[0].Scope().Insert(types.NewVar(token.NoPos, with[0], "Legacy", types.Typ[types.Int]))
	if got := incompatible(with, without); len(got) != 1 || !strings.HasSuffix(got[0], "Legacy: removed") {
		t.Errorf("a removed name is reported as %q", got)
	}
	if got := incompatible(without, with); len(got) != 0 {
		t.Errorf("an added name is reported as %q", got)
	}
}
