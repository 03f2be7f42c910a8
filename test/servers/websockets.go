package servers

import "context"

const websocketsVersion = "17.4"

// WebSockets returns a folder with Python's websockets package, for sys.path. It installs it on first use.
func WebSockets(ctx context.Context) (dir string, err error) {
	return pythonLibrary(ctx, "websockets", "websockets=="+websocketsVersion)
}
