package servers

import (
	"context"
	"fmt"
)

const pandasVersion = "3.1.2"

// PandasJSON is like PythonJSON for a script that also imports pandas, which it installs on first use.
func PandasJSON(ctx context.Context, script string, in, out any, args ...string) error {
	dir, err := pythonLibrary(ctx, "pandas", "pandas=="+pandasVersion)
	if err != nil {
		return err
	}
	return PythonJSON(ctx, fmt.Sprintf("sys.path.append(%q)\n", dir)+script, in, out, args...)
}
