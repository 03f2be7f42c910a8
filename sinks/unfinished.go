package sinks

import "errors"

// ErrUnfinished is wrapped by a Retry error from a Commit that returns before its deadline because the
// destination limits its rate. That is no outage: the caller commits the same Writer again, which continues
// where it stopped. Of the Receipt, only Holds may be set.
var ErrUnfinished = errors.New("the commit needs more time")
