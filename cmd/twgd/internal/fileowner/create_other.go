//go:build !linux

package fileowner

import "errors"

func createAs(_, _ uint32) error { return errors.New("twgd can set their owner only on Linux") }
