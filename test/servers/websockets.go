package servers

import "context"

const websocketsVersion = "17.4"

// WebSockets returns a folder with Python's websockets package, for sys.path. It installs it on first use.
func WebSockets(ctx context.Context) (dir string, err error) {
	python, err := Python(ctx)
	if err != nil {
		return "", err
	}
	return installed(ctx, "websockets-"+websocketsVersion, func(ctx context.Context, dir string) error {
		return runTool(ctx, nil, python, "-m", "pip", "install", "-q", "--no-input", "--disable-pip-version-check",
			"--target", dir, "websockets=="+websocketsVersion)
	})
}
