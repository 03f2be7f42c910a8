package servers

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// pythonRelease is the release in the project's .python-version. Pulsar's client has no build for a newer one.
const pythonRelease = "3.14"

//go:embed python.txt
var pythonRequirements string

// Python returns the path of an interpreter that has fastavro, pyarrow, duckdb (with its avro
// extension), psycopg and confluent_kafka at the versions of python.txt.
func Python(ctx context.Context) (interpreter string, err error) {
	var packages []string
	for line := range strings.Lines(pythonRequirements) {
		if !strings.HasPrefix(line, "#") {
			packages = append(packages, strings.Fields(line)...)
		}
	}
	dir, err := installed(ctx, pythonCacheName("python", packages), func(ctx context.Context, dir string) error {
		if err := createPythonEnvironment(ctx, dir, packages); err != nil {
			return err
		}
		// The script copies the extension to where DuckDB looks for it, below the home folder that pythonEnv sets.
		python := interpreterIn(dir)
		return runTool(ctx, pythonEnv(python), python, "-I", "-c", `import duckdb_extensions as e; e.import_extension("avro")`)
	})
	return interpreterIn(dir), err
}

// pythonEnvironment returns the interpreter of a separate virtual environment, which it installs on first use
// with the arguments for pip install.
func pythonEnvironment(ctx context.Context, name string, arguments ...string) (interpreter string, err error) {
	dir, err := installed(ctx, pythonCacheName(name, arguments), func(ctx context.Context, dir string) error {
		return createPythonEnvironment(ctx, dir, arguments)
	})
	return interpreterIn(dir), err
}

// pythonLibrary returns a folder for sys.path, which it installs on first use with the arguments for pip install.
// Every interpreter of this package can import from it.
func pythonLibrary(ctx context.Context, name string, arguments ...string) (dir string, err error) {
	python, err := Python(ctx)
	if err != nil {
		return "", err
	}
	return installed(ctx, pythonCacheName(name, arguments), func(ctx context.Context, dir string) error {
		return pipInstall(ctx, python, append([]string{"--target", dir}, arguments...))
	})
}

// pythonCacheName names an installation's folder in the cache. The name changes with the packages and with
// Python's release, because compiled modules load only in the release that they were built for.
func pythonCacheName(name string, arguments []string) string {
	return fmt.Sprintf("%s-py%s-%.4x", name, pythonRelease, sha256.Sum256([]byte(strings.Join(arguments, " "))))
}

func interpreterIn(environment string) string { return filepath.Join(environment, "bin", "python") }

func createPythonEnvironment(ctx context.Context, dir string, arguments []string) error {
	python, err := need("the Python readers", "python"+pythonRelease, "install Python "+pythonRelease+" from https://www.python.org/downloads/")
	if err != nil {
		return err
	}
	if err := runTool(ctx, nil, python, "-m", "venv", dir); err != nil {
		return fmt.Errorf("create a Python environment, which needs the module venv: %w", err)
	}
	return pipInstall(ctx, interpreterIn(dir), arguments)
}

func pipInstall(ctx context.Context, interpreter string, arguments []string) error {
	command := []string{"-m", "pip", "install", "-q", "--no-input", "--disable-pip-version-check"}
	return runTool(ctx, nil, interpreter, slices.Concat(command, arguments)...)
}
