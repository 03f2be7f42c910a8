// Package pathmask hides the partition values in the paths that an erasure stores, because a directory name such as
// email=jo%40example.com can be the erased value.
package pathmask

import (
	"regexp"
	"strings"
)

// period matches the names of partitions by time, whose values identify nobody.
var period = regexp.MustCompile(`^(dt|(.+_)?(year|month|day|hour))$`)

// Hide replaces the values in directory names with "...", except periods of time. A remark in parentheses may follow
// the path, and can have further paths.
func Hide(path string) string {
	parts := strings.Split(path, "/")
	for i, directory := range parts[:len(parts)-1] {
		name, _, hasValue := strings.Cut(directory, "=")
		startsRemark := strings.Contains(name, " (")
		if hasValue && !startsRemark && !period.MatchString(name) {
			parts[i] = name + "=..."
		}
	}
	return strings.Join(parts, "/")
}
