package app

import _ "embed"

// sourceVersion is the release that this source tree is, or with the suffix -dev, the one that it leads to.
// deploy/release reads the same file.
//
//go:embed VERSION
var sourceVersion string
