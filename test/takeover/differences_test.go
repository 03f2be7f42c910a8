//go:build e2e

package takeover

// The differences that remain, by case. docs/reference/from-kafka-connect.md explains them.

const noColumn = "no column"

var jdbcDifferences = map[string][]difference{
	"quoted": {
		{`"Orders".giftNote`, noColumn, `text 6="hi"`},
		{`"Orders".giftnote`, `text 6="hi"`, noColumn},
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
		{"orders.price", "decimal(12, 2) 2=Decimal('12.34')", "decimal(38, 2) 2=Decimal('12.34')"},
	},
}
