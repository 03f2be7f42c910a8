//go:build e2e

package takeover

// structDifferences has, by case, how the nested structs of an Iceberg table differ from the connector's. No other
// column may differ. docs/reference/from-kafka-connect.md explains them.
var structDifferences = map[string][]difference{
	"newjson": {
		{"orders.geo", "struct<lat: optional double> 1={'lat': 1.5} 2={'lat': 2.5}",
			"struct<lat: optional double, lon: optional double> 1={'lat': 1.5, 'lon': None} 2={'lat': 2.5, 'lon': 3.5}"},
		{"orders.size", `string 2='{"w":1}'`, "struct<w: optional long> 2={'w': 1}"},
	},
	"newtypes": {
		{"orders.amount", "struct<scale: optional int, value: optional binary> 2={'scale': 3, 'value': b'09'}",
			"struct<scale: required int, value: required binary> 2={'scale': 3, 'value': b'09'}"},
	},
}
