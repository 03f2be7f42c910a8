package objstore

import (
	"net/http"
	"path/filepath"
)

// Over returns options with which s3: buckets use rt instead of the network.
func Over(rt http.RoundTripper, opt Options) Options {
	opt.transport = rt
	return opt
}

// CreateAppendWithPath is CreateAppend in a directory that may be missing.
func CreateAppendWithPath(fsys FS, path string, header []byte) (*AppendFile, error) {
	if err := makePath(orOS(fsys), filepath.Dir(path)); err != nil {
		return nil, err
	}
	return CreateAppend(fsys, path, header)
}
