package servers

import (
	"context"
	"fmt"
	"path/filepath"
)

const pymongoVersion = "4.20.3"

// PyMongoJSON is like PythonJSON for a script that also imports bson from MongoDB's driver, which it installs on first use.
func PyMongoJSON(ctx context.Context, script string, in, out any, args ...string) error {
	python, err := Python(ctx)
	if err != nil {
		return err
	}
	environment := filepath.Base(filepath.Dir(filepath.Dir(python)))
	dir, err := installed(ctx, "pymongo-"+pymongoVersion+"-"+environment, func(ctx context.Context, dir string) error {
		return runTool(ctx, nil, python, "-m", "pip", "install", "-q", "--no-input", "--disable-pip-version-check", "--target", dir, "pymongo=="+pymongoVersion)
	})
	if err != nil {
		return err
	}
	return runPythonJSON(ctx, python, nil, fmt.Sprintf("sys.path.append(%q)\n", dir)+script, in, out, args...)
}
