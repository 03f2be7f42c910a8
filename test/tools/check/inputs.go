package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// inputsFile declares the folders that only some packages read. Its path is relative to the root.
const inputsFile = "test/tools/check/inputs.txt"

// everything is the folder of a package that reads the whole tree.
const everything = "."

// declarations has the folders that each package reads, by its directory. All paths are relative to the root.
type declarations map[string][]string

func readDeclarations(root string) (declarations, error) {
	text, err := os.ReadFile(filepath.Join(root, inputsFile))
	if err != nil {
		return nil, err
	}
	declared := declarations{}
	for i, line := range strings.Split(string(text), "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		dir, folders, ok := strings.Cut(line, ":")
		if !ok {
			return nil, fmt.Errorf("%s:%d: expected \"PACKAGE: FOLDER...\"", inputsFile, i+1)
		}
		declared[dir] = append(declared[dir], strings.Fields(folders)...)
	}
	return declared, nil
}

// folders returns the declared folders in ascending order, without everything.
func (d declarations) folders() []string {
	var all []string
	for _, folders := range d {
		all = append(all, folders...)
	}
	slices.Sort(all)
	return slices.DeleteFunc(slices.Compact(all), func(folder string) bool { return folder == everything })
}

// readBy returns the folders that the packages in dirs declare or are in, in ascending order.
func (d declarations) readBy(dirs []string) []string {
	var read []string
	declared := d.folders()
	for _, dir := range dirs {
		read = append(read, d[dir]...)
		read = append(read, containing(declared, dir)...)
	}
	slices.Sort(read)
	return slices.Compact(read)
}

// containing returns the folders that contain a path, or equal it.
func containing(folders []string, path string) []string {
	var found []string
	for _, folder := range folders {
		if strings.HasPrefix(path+"/", folder+"/") {
			found = append(found, folder)
		}
	}
	return found
}
