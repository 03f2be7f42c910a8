package sources

import "errors"

// ErrNothingSelected is returned, wrapped, by Config.Probe if the origin is reachable and has data,
// but the options select none of it.
var ErrNothingSelected = errors.New("files exist, but none is selected")
