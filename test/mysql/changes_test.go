//go:build e2e

package mysql

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// writer makes random changes to the rows of a database.
type writer struct {
	*rand.Rand
	database string
	serial   int // the last value of a key column
}

// literal returns a value for a column. It favors the limits of the type.
func (w *writer) literal(c column) string {
	oneOf := func(values ...string) string { return values[w.IntN(len(values))] }
	moment := time.Unix(w.Int64N(1<<31-2)+1, w.Int64N(1e6)*1000).UTC()
	switch {
	case c.key && c.family() == "int":
		w.serial++
		return strconv.Itoa(w.serial)
	case c.key && c.family() == "varchar":
		w.serial++
		return fmt.Sprintf("'x-%d'", w.serial)
	case !c.required && w.IntN(6) == 0:
		return "NULL"
	}
	switch c.family() {
	case "boolean":
		return oneOf("TRUE", "FALSE")
	case "tinyint":
		return oneOf("-128", "127", "0")
	case "int":
		return oneOf("-2147483648", "2147483647", strconv.Itoa(w.IntN(1000)))
	case "int unsigned":
		return oneOf("4294967295", "0")
	case "bigint":
		return oneOf("-9223372036854775808", "9223372036854775807", fmt.Sprint(w.Int64()))
	case "bigint unsigned":
		return oneOf("18446744073709551615", fmt.Sprint(w.Uint64()))
	case "year":
		return oneOf("1901", "2155", "2026")
	case "decimal":
		before, after, _ := digits(c.Type)
		return oneOf("", "-") + oneOf(strings.Repeat("9", before), strconv.Itoa(w.IntN(100))) + "." + fmt.Sprintf("%09d", w.IntN(1e9))[:after]
	case "float": // a snapshot reads only six digits
		return fmt.Sprint(float64(w.IntN(800)) / 8)
	case "double":
		return oneOf("1.7976931348623157e308", fmt.Sprintf("%e", w.NormFloat64()))
	case "varchar", "text":
		return oneOf("''", `'it''s "quoted"\n\\'`, "'Zoë 東京 🙂'", fmt.Sprintf("'v%d'", w.IntN(1000)))
	case "enum":
		return oneOf("'a'", "'b'")
	case "set":
		return oneOf("''", "'a'", "'a,b'")
	case "json":
		return fmt.Sprintf(`'{"n": %d, "list": [true, null, "x"]}'`, w.IntN(1000))
	case "varbinary", "blob":
		return oneOf("''", fmt.Sprintf("X'00FF%08X'", w.Uint32()))
	case "date":
		return oneOf("'0001-01-01'", "'9999-12-31'", moment.Format("'2006-01-02'"))
	case "time":
		return oneOf("'838:59:59'", "'-838:59:59'", moment.Format("'15:04:05.000000'"))
	case "datetime":
		return oneOf("'1970-01-01 00:00:01'", moment.Format("'2006-01-02 15:04:05.000000'"))
	case "timestamp":
		return moment.Format("'2006-01-02 15:04:05.000000'")
	}
	panic("no literal for " + c.Type)
}

func (w *writer) insert(name string, columns []column) string {
	var values []string
	for _, c := range columns {
		values = append(values, w.literal(c))
	}
	if (table{Columns: columns}).keyless() { // the comparison needs distinct rows
		w.serial++
		values[0] = strconv.Itoa(w.serial)
	}
	return fmt.Sprintf("INSERT INTO %s VALUES (%s);\n", name, strings.Join(values, ", "))
}

// change adds three rows to each table. In a table with a key, it also updates two, possibly in their key, and deletes one.
func (w *writer) change(t *testing.T) {
	t.Helper()
	tables := describe(t, w.database)
	statements := "USE " + w.database + ";\n"
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		columns := tables[name].Columns
		filled := slices.Clone(columns) // only a value shows that a column has a new type
		for i := range filled {
			filled[i].required = true
		}
		statements += "BEGIN;\n" + w.insert(name, filled) + w.insert(name, columns) + "COMMIT;\n" + w.insert(name, columns)
		if tables[name].keyless() {
			continue
		}
		for range 2 {
			c := columns[w.IntN(len(columns))]
			statements += fmt.Sprintf("UPDATE %s SET `%s` = %s ORDER BY RAND(%d) LIMIT 1;\n", name, c.Name, w.literal(c), w.Uint32())
		}
		statements += fmt.Sprintf("DELETE FROM %s ORDER BY RAND(%d) LIMIT 1;\n", name, w.Uint32())
	}
	query(t, "%s", statements)
}
