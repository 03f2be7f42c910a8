package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// testedPackage is a package whose tests are about to run. Its directories are relative to the root.
type testedPackage struct {
	importPath   string
	dir          string
	importedDirs []string // of the packages in the tree that it or its tests import, directly or not
}

// listedPackage is an object of go list -json.
type listedPackage struct {
	ImportPath string
	Dir        string
	Deps       []string
}

// listPackages returns the packages that the patterns match, in their order.
func listPackages(goCommand, root, tags string, patterns []string) ([]testedPackage, error) {
	matched, err := goList(goCommand, append([]string{"-tags", tags}, patterns...))
	if err != nil {
		return nil, err
	}
	all, err := goList(goCommand, append([]string{"-tags", tags, "-deps", "-test"}, patterns...))
	if err != nil {
		return nil, err
	}
	dirs := map[string]string{} // of the packages in the tree, by import path
	deps := map[string][]string{}
	for _, p := range all {
		deps[p.ImportPath] = p.Deps
		dir, err := filepath.Rel(root, p.Dir)
		if err == nil && filepath.IsLocal(dir) {
			dirs[p.ImportPath] = dir
		}
	}
	var packages []testedPackage
	for _, p := range matched {
		tested := testedPackage{importPath: p.ImportPath, dir: dirs[p.ImportPath]}
		if tested.dir == "" {
			return nil, fmt.Errorf("%s is not in %s", p.Dir, root)
		}
		for _, dep := range slices.Concat(p.Deps, deps[p.ImportPath+".test"]) {
			if dirs[dep] != "" {
				tested.importedDirs = append(tested.importedDirs, dirs[dep])
			}
		}
		packages = append(packages, tested)
	}
	return packages, nil
}

func goList(goCommand string, args []string) ([]listedPackage, error) {
	list := exec.Command(goCommand, append([]string{"list", "-json=ImportPath,Dir,Deps"}, args...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages []listedPackage
	objects := json.NewDecoder(bytes.NewReader(out))
	for objects.More() {
		var p listedPackage
		if err := objects.Decode(&p); err != nil {
			return nil, fmt.Errorf("reading the output of go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}
