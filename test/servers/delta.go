package servers

import (
	"context"
	"fmt"
	"path/filepath"
)

// duckDeltaVersion is the latest release of DuckDB whose Delta extension is published as a Python package.
const duckDeltaVersion = "1.5.5"

const deltaPrelude = `import glob, json
sys.path.append(%[1]q)
def duck():
    import duckdb
    db = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
    db.load_extension(glob.glob(%[1]q + "/**/delta.duckdb_extension", recursive=True)[0])
    db.sql("set TimeZone = 'UTC'")
    return db
`

// DeltaPythonPath returns the folder from which a script of another environment can import deltalake. Append it
// to sys.path, because it also has an older pyarrow.
func DeltaPythonPath(ctx context.Context) (string, error) {
	python, err := installDeltaSharing(ctx)
	if err != nil {
		return "", err
	}
	found, _ := filepath.Glob(filepath.Join(python, "../../lib/python*/site-packages")) // the pattern is valid
	if len(found) != 1 {
		return "", fmt.Errorf("the environment of %s has %d folders of packages", python, len(found))
	}
	return found[0], nil
}

// DeltaReaders is like [DeltaPython]. In the script, duck() returns a DuckDB connection that has the function
// delta_scan for local tables. It installs DuckDB on first use.
func DeltaReaders(ctx context.Context, script string, in, out any, args ...string) error {
	dir, err := pythonLibrary(ctx, "duckdb-delta", "--no-deps", "duckdb=="+duckDeltaVersion, "duckdb-extension-delta=="+duckDeltaVersion)
	if err != nil {
		return err
	}
	return DeltaPython(ctx, fmt.Sprintf(deltaPrelude, dir)+script, in, out, args...)
}
