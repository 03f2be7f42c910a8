package avro

import (
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec"
)

func TestOnlyTimesOfMySQLAreIntervals(t *testing.T) {
	for _, c := range []struct {
		source    string
		connector Connector
		want      string
	}{
		{"io.debezium.connector.mysql.Source", "", "interval"},
		{"io.debezium.connector.mariadb.Source", "", "interval"},
		{"io.debezium.connector.postgresql.Source", "", "time"},
		{"io.debezium.connector.mysql.Source", DebeziumJDBCSink, "time"},
	} {
		row := recordOf("Value", `{"name":"took","type":`+debezium("long", "time.MicroTime")+`}`)
		envelope := recordOf("Envelope", `{"name":"after","type":`+row+`},{"name":"source","type":`+recordOf(c.source, "")+`},{"name":"op","type":"string"}`)
		fields, err := Format{Connector: c.connector}.Debezium("").Fields(codec.Schema{Text: envelope})
		if err != nil || len(fields) != 1 || fields[0].Type.String() != c.want {
			t.Errorf("%s with connector %q: got %v, %v, want %s", c.source, c.connector, fields, err, c.want)
		}
	}
}
