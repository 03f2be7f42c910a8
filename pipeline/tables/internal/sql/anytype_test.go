package sql

import (
	"testing"

	"github.com/stream-arrow/twgd/pipeline/codec/column"
)

func TestFunctionsOfAnyType(t *testing.T) {
	in := rowsOf(bigint, "-1500", "1")
	wantOutcomes(t, in, nil, `select zero_like(x) as i, zero_like(x * 1.5) as n, zero_like(x::text) as s, zero_like(x < 0) as b, zero_like(to_json(array[x])) as j,
		zero_like(to_timestamp(x)) as at from t where x < 0`, `{"i":0,"n":0.0,"s":"","b":false,"j":[],"at":"1970-01-01T00:00:00Z"}`, "")
	wantOutcomes(t, in, nil, "select nullif(x, 1) as x from t; select zero_like(x) as z, as_timestamptz(x, 'milliseconds') as ms, as_timestamptz(x::double, 'nanoseconds', 'YYYY') as ns from t",
		`{"z":0,"ms":"1969-12-31T23:59:58.5Z","ns":"1969-12-31T23:59:59.999999Z"}`, "{}")
	wantOutcomes(t, rowsOf(bigint, "1700000000000"), nil, "select as_timestamptz(x, 'seconds') as at from t", "column at: "+errEpoch.Error())
	wantOutcomes(t, rowsOf(bigint, "20240229"), nil, `select as_timestamptz(x::text, 'seconds', 'YYYYMMDD') as a, as_timestamptz('2024-02-29T01:00:00+01', 'seconds') as b,
		as_timestamptz('2024-02-29'::date, 'seconds', 'MM') as c from t`, `{"a":"2024-02-29T00:00:00Z","b":"2024-02-29T00:00:00Z","c":"2024-02-29T00:00:00Z"}`)
}

func TestFlattenReplacesStructsByTheirFields(t *testing.T) {
	outer := column.Type{Kind: column.Struct, Fields: []column.Field{field("a", text), field("addr", address), field("z", text)}}
	in := rowsOf(outer, `{"a":"1","addr":{"city":"Ulm","geo":{"lat":"1.5"}},"z":"2"}`, `{"z":"3"}`, "{}")
	wantOutcomes(t, in, nil, "select flatten(t, '.').* from t", `{"x.a":"1","x.addr.city":"Ulm","x.addr.geo.lat":1.5,"x.z":"2"}`, `{"x.z":"3"}`, "{}")
	wantOutcomes(t, in, nil, "select flatten(x, '_').* except (a, addr_city) from t", `{"addr_geo_lat":1.5,"z":"2"}`, `{"z":"3"}`, "{}")
}

func init() {
	addRules("text", "‹zero_like›«left»({text}«, 0»)")
	addRules("tz", "‹as_timestamptz›({tz}‹, 'seconds'›)", "‹as_timestamptz(j, 'milliseconds')›«(to_timestamp(0) + j * interval '1 millisecond')»")
}
