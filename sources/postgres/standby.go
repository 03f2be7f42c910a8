package postgres

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// standbyList is the setting synchronous_standby_names. Its entry * also matches the stream's connection.
type standbyList struct {
	quorum bool     // ANY: all entries have the same priority
	names  []string // in lower case, by priority
}

var (
	standbyMethod = regexp.MustCompile(`^\s*(any|first)?\s*\d+\s*\(`)
	standbyName   = regexp.MustCompile(`"((?:[^"]|"")*)"|([^\s,()"]+)`)
)

// parseStandbyList reads a value that the server has accepted.
func parseStandbyList(setting string) (list standbyList) {
	setting = strings.ToLower(setting)
	method := standbyMethod.FindStringSubmatch(setting)
	if method != nil {
		list.quorum = method[1] == "any"
		setting = setting[len(method[0]):]
	}
	for _, name := range standbyName.FindAllStringSubmatch(setting, -1) {
		list.names = append(list.names, strings.ReplaceAll(name[1], `""`, `"`)+name[2])
	}
	return list
}

func (l standbyList) matchesStream() bool { return slices.Contains(l.names, "*") }

// displaces reports whether the server could prefer the stream to the standby with an application_name.
func (l standbyList) displaces(standby string) bool {
	wildcard := slices.Index(l.names, "*")
	return wildcard >= 0 && (l.quorum || !slices.Contains(l.names[:wildcard], strings.ToLower(standby)))
}

const wildcardWarning = "synchronous_standby_names has *, which also matches twgd; twgd does not act as a synchronous standby, " +
	"and therefore advances its slot only after older transactions have ended; list the standbys by their application_name instead"

// standbyProblem returns an error if the stream could take the place of a synchronous standby.
func standbyProblem(setting string, standbys []string) error {
	if !slices.ContainsFunc(standbys, parseStandbyList(setting).displaces) {
		return nil
	}
	return fmt.Errorf("synchronous_standby_names is %q, so the server could take twgd for a synchronous standby in place of a real one; "+
		"replace * with the standbys' application_name from pg_stat_replication, and run SELECT pg_reload_conf()", setting)
}
