package servers

import (
	"context"
	"fmt"
)

const pymongoVersion = "4.21.0"

// PyMongoJSON is like PythonJSON for a script that also imports bson from MongoDB's driver, which it installs on first use.
func PyMongoJSON(ctx context.Context, script string, in, out any, args ...string) error {
	dir, err := pythonLibrary(ctx, "pymongo", "pymongo=="+pymongoVersion)
	if err != nil {
		return err
	}
	return PythonJSON(ctx, fmt.Sprintf("sys.path.append(%q)\n", dir)+script, in, out, args...)
}
