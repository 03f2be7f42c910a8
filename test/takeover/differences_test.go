//go:build e2e

package takeover

// The differences that remain, by case. docs/reference/from-kafka-connect.md explains them.

const noColumn = "no column"

var jdbcDifferences = map[string][]difference{
	"quoted": {
		{`"Orders".giftNote`, noColumn, `text 6="hi"`},
		{`"Orders".giftnote`, `text 6="hi"`, noColumn},
	},
	"times": {
		{"times_dbo_orders.iso_at", `text 10="2026-01-01T00:00:00.123456Z" 20="2026-01-01T00:00:00.123456"`, `text 10="2026-01-01T00:00:00.123456Z" 20="2026-01-01T00:00:00.123456Z"`},
		{"times_dbo_orders.iso_day", `text 10="2026-01-01Z" 20="2026-01-01"`, `text 10="2026-01-01Z" 20="2026-01-01Z"`},
		{"times_dbo_orders.iso_time", `text 10="12:34:56.789Z" 20="12:34:56.789"`, `text 10="12:34:56.789Z" 20="12:34:56.789Z"`},
	},
	"types": {
		{"orders.doc", `json 10={"b": 1.50, "a": [true]} 20={"b":1.50,"a":[true]}`, `json 10={"b": 1.50, "a": [true]} 20={"b": 1.50, "a": [true]}`},
	},
	"finetimes": {
		{"orders.at_ns", `timestamp without time zone 10="2026-01-01T00:00:00.123457" 20="2026-01-01T00:00:00.123456"`,
			`timestamp without time zone 10="2026-01-01T00:00:00.123457" 20="2026-01-01T00:00:00.123457"`},
		{"orders.time_ns", `time without time zone 10="12:34:56.789013" 20="12:34:56.789012"`, `time without time zone 10="12:34:56.789013" 20="12:34:56.789013"`},
		{"orders.zoned_at", `timestamp with time zone 10="2026-01-01T08:00:00.123457+00:00" 20="2026-01-01T08:00:00.123456+00:00"`,
			`timestamp with time zone 10="2026-01-01T08:00:00.123457+00:00" 20="2026-01-01T08:00:00.123457+00:00"`},
	},
	"connecttimes": {
		{"orders.at_ms", `timestamp with time zone 10="2026-01-01T00:00:00.123+00:00" 20="2026-01-01T00:00:00.123+00:00"`,
			`timestamp without time zone 10="2026-01-01T00:00:00.123" 20="2026-01-01T00:00:00.123"`},
	},
	"fielddefault": {
		{"orders.state", `text 10="paid" 11="new" 20="paid"`, `text 10="paid" 11="new" 20="paid" 21="new"`},
	},
	"newtimes": {
		{"orders.iso_at", `timestamp without time zone 2="2026-01-01T00:00:00.123456"`, `text 2="2026-01-01T00:00:00.123456Z"`},
		{"orders.iso_day", `date 2="2026-01-01"`, `text 2="2026-01-01Z"`},
		{"orders.iso_time", `time without time zone 2="12:34:56.789"`, `text 2="12:34:56.789Z"`},
		{"orders.span_us", "bigint 2=90000000", `interval 2="00:01:30"`},
		{"orders.year", "bigint 2=2026", "integer 2=2026"},
		{"orders.zoned_time", `text 2="10:15:30.5Z"`, `time with time zone 2="10:15:30.5+00"`},
	},
	"newtypes": {
		{"orders.amount", "numeric 2=12.345", "double precision 2=12.345"},
		{"orders.doc", `jsonb 2={"a": [true], "b": 1.50}`, `json 2={"b": 1.50, "a": [true]}`},
		{"orders.price", "numeric 2=12.34", "numeric(12,2) 2=12.34"},
		{"orders.ratio", "double precision 2=0.10000000149011612", "real 2=0.1"},
		{"orders.small", "bigint 2=-7", "smallint 2=-7"},
		{"orders.tags", `jsonb 2=["a", null, "ü"]`, `text[] 2=["a",null,"ü"]`},
	},
}

var icebergDifferences = map[string][]difference{
	"routes": {
		{"ann.giftNote", "string", noColumn},
		{"ann.paid", "boolean", noColumn},
		{"ann.views", "long", noColumn},
	},
	"newjson": {
		{"orders.geo", "struct<lat: optional double> 1={'lat': 1.5} 2={'lat': 2.5}",
			"struct<lat: optional double, lon: optional double> 1={'lat': 1.5, 'lon': None} 2={'lat': 2.5, 'lon': 3.5}"},
		{"orders.size", `string 2='{"w":1}'`, "struct<w: optional long> 2={'w': 1}"},
		{"orders.tags", `string 2='["a"]'`, "list<string> 2=['a']"},
		{"orders.views", "double 2=7.0", "long 2=7"},
	},
	"newtypes": {
		{"orders.amount", "struct<scale: optional int, value: optional binary> 2={'scale': 3, 'value': b'09'}",
			"struct<scale: required int, value: required binary> 2={'scale': 3, 'value': b'09'}"},
		{"orders.price", "decimal(12, 2) 2=Decimal('12.34')", "decimal(38, 2) 2=Decimal('12.34')"},
	},
}
