package fromconnect

import (
	"fmt"
	"regexp"
	"strings"
)

var (
	// timeFields has the patterns of Java's SimpleDateFormat that to_timestamp and to_char both have.
	timeFields = map[string]string{"yyyy": "YYYY", "MM": "MM", "MMM": "Mon", "dd": "DD", "HH": "HH24", "mm": "MI", "ss": "SS", "SSS": "MS"}
	// writtenFields are only for to_char. Connect writes every time in UTC.
	writtenFields = map[string]string{"yy": "YY", "hh": "HH12", "a": "AM", "EEE": "Dy", "DDD": "DDD", "X": `"Z"`, "XX": `"Z"`, "XXX": `"Z"`, "Z": `"+0000"`, "z": `"UTC"`, "zzz": `"UTC"`}

	isoWithZone = regexp.MustCompile(`^yyyy-MM-dd('T'| )HH:mm:ss(\.SSS)?(X{1,3}|Z)$`)
	quotedText  = regexp.MustCompile(`^'(?:[^']|'')*'`)
)

// timeFormat translates a SimpleDateFormat for writing or for reading. The result is empty if a cast reads it.
func timeFormat(java string, writing bool) (format, problem string) {
	if !writing && isoWithZone.MatchString(java) {
		return "", ""
	}
	var out strings.Builder
	for rest, last := java, ""; rest != ""; {
		part, next := rest[:len(rest)-len(strings.TrimLeft(rest, rest[:1]))], ""
		switch first := rest[0] | ' '; {
		case strings.HasPrefix(rest, "''"):
			part, next = "''", "'"
		case quotedText.MatchString(rest):
			part = quotedText.FindString(rest)
			next = `"` + strings.ReplaceAll(part[1:len(part)-1], "''", "'") + `"`
		case first >= 'a' && first <= 'z':
			if next = timeFields[part]; next == "" && writing {
				next = writtenFields[part]
			}
		case rest[0] >= '0' && rest[0] <= '9': // it could continue a field, as in HH24
			next = `"` + part + `"`
		case rest[0] > ' ' && rest[0] <= '~' && rest[0] != '\'', rest[0] == ' ':
			next = part
		}
		if next == "" || strings.ContainsAny(part, `"\`) {
			return "", fmt.Sprintf("twgd has no exact equivalent of %.20q in its format", part)
		}
		if last != "" && last[len(last)-1] == next[0] && next[0] >= 'A' && next[0] <= 'Z' { // MM and MI must not become MMMI
			out.WriteString(`""`)
		}
		out.WriteString(next)
		rest, last = rest[len(part):], next
	}
	if !writing && java != "" && !strings.Contains(java, "yyyy") {
		return "", "its format has no year"
	}
	return out.String(), ""
}
