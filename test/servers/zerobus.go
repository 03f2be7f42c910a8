package servers

import "context"

const zerobusSDK = "1.10.0"

// ZerobusClient runs a script that can import pyarrow and the official Zerobus SDK, with the arguments
// in sys.argv[1:]. It installs the SDK on first use.
func ZerobusClient(ctx context.Context, script string, args ...string) error {
	python, err := Python(ctx)
	if err != nil {
		return err
	}
	dir, err := pythonLibrary(ctx, "zerobus-sdk", "databricks-zerobus-ingest-sdk=="+zerobusSDK)
	if err != nil {
		return err
	}
	const findSDK = "import sys; sys.path.append(sys.argv.pop(1))\n"
	return runTool(ctx, pythonEnv(python), python, append([]string{"-I", "-c", findSDK + script, dir}, args...)...)
}
