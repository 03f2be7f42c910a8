package servers

import "context"

// ClickHouseVersion is the version of chDB, ClickHouse's embedded build, that the benchmarks use.
const ClickHouseVersion = "26.9.0"

// ClickHouse installs chDB for the interpreter that Python returns, and returns the directory to add to
// its PYTHONPATH. It is separate because it is large and only the benchmarks need it.
func ClickHouse(ctx context.Context) (dir string, err error) {
	return pythonLibrary(ctx, "chdb", "--no-deps", "chdb-core=="+ClickHouseVersion)
}
