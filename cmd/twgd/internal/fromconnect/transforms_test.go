package fromconnect

import (
	"strings"
	"testing"
)

// transformed returns a connector whose settings begin with a., b. or p. for two transforms and a predicate.
func transformed(settings string) File {
	text := minimal + "value.converter=JsonConverter\ntransforms=a\n"
	for line := range strings.SplitSeq(settings, "; ") {
		switch line = strings.NewReplacer("=K.", "="+kafkas, `\`, `\\`).Replace(line); line[:2] {
		case "a.":
			text += "transforms."
		case "b.":
			text += "transforms=a,b\ntransforms."
		case "p.":
			text += "transforms.a.predicate=p\npredicates."
		}
		text += line + "\n"
	}
	return File{"f", []byte(text)}
}

const (
	upsert       = "; insert.mode=upsert; pk.mode=record_key"
	debeziumSink = "connector.class=io.debezium.connector.jdbc.JdbcSinkConnector; transforms=; "
	icebergSink  = "connector.class=IcebergSink; iceberg.catalog.type=rest; iceberg.catalog.uri=http://c; "
	evolvingSink = icebergSink + evolveSchema + "=true; "
	router       = "a.type=K.RegexRouter; "
)

func TestTransformsBecomeQueriesAndOptions(t *testing.T) {
	for settings, want := range map[string]string{
		`a.type=K.ReplaceField$Value; a.blacklist=x"; a.renames=y:${z}`:                                                                      `select * except ("x""") rename ("y" as "$${z}") from "a"`,
		"a.type=K.MaskField$Value; a.fields=x; a.replacement=' or '":                                                                         `else ''' or ''' end as "x")`,
		evolvingSink + "transforms=; iceberg.tables=n.t; iceberg.tables.upsert-mode-enabled=true; iceberg.table.n.t.id-columns=x":            "keep: latest key: [x] key_from: value deletes: ignore",
		evolvingSink + "a.type=DebeziumTransform; iceberg.tables=n.t; iceberg.tables.cdc-field=_cdc.op; iceberg.tables.default-id-columns=x": "keep: latest key: [x] key_from: value",
		"a.type=K.MaskField$Key; a.fields=x":                                                        "metadata: key",
		"a.type=K.Filter; p.type=RecordIsTombstone":                                                 "where not __kafka_tombstone",
		"a.type=K.Filter; p.type=RecordIsTombstone; delete.enabled=true" + upsert:                   "deletes: ignore",
		"a.type=K.Filter; p.type=RecordIsTombstone; b.type=ExtractNewRecordState":                   "where not __kafka_tombstone and _op is distinct from 't'",
		"a.type=K.Flatten$Value; p.type=TopicNameMatches; p.pattern=other":                          "holds for none of the topics",
		"a.type=K.ValueToKey; a.fields=x,y" + upsert:                                                "key: [x, y] key_from: value",
		router + `a.regex=.*\.(.*); a.replacement=$1; topics=; topics.regex=shop.*`:                 `table: '{topic}' rename_topic: - match: "^(?:.*\\.(.*))$" replace: "$1"`,
		router + `a.regex=s\.(.*); a.replacement=$1; topics=s.public.x,s.public.y`:                  `table: public.{topic}`,
		router + `a.regex=.*; a.replacement=all; topics=x,y`:                                        "table: all create",
		debeziumSink + "table.name.format=cdc.${source.schema}_${source.table}; topics=s.p.x,s.p.y": `table: cdc.{topic} rename_topic: - match: "^(?:.*\\.)?([^.]+)\\.([^.]+)$" replace: "$1_$2"`,
		debeziumSink + "table.name.format=${source.schema}.${source.table}; topics=s.p.x":           "table: p.x create",
		evolvingSink + "a.type=DebeziumTransform; a.cdc.target.pattern=lake.{table}; iceberg.tables.cdc-field=_cdc.op; iceberg.tables.dynamic-enabled=true; iceberg.tables.route-field=_cdc.target; topics=s.p.x,s.p.y": "table: lake.{topic}_twgd rename_topic:",
	} {
		if got := convert(t, transformed(settings), Options{}); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Errorf("%s: %s is missing:\n%s", settings, want, got)
		}
	}
}

func TestInexactTransformsAreRefusedByName(t *testing.T) {
	for settings, want := range map[string]string{
		"a.type=K.TimestampRouter":                                                            "TimestampRouter cannot be converted",
		"a.type=io.confluent.connect.transforms.Filter$Value":                                 "Filter$Value cannot be converted",
		"a.type=K.MaskField$Value; a.fields=x; a.other=1":                                     "transforms.a.other: this option of MaskField$Value",
		"a.type=K.MaskField$Value; a.fields=x; p.type=com.example.Own":                        "its predicate is none of",
		"a.type=K.MaskField$Value; a.fields=x; value.converter=StringConverter":               "a value converter that yields fields",
		"a.type=K.MaskField$Value; a.fields=x; b.type=ExtractNewRecordState":                  "before it is unwrapped",
		"a.type=K.Cast$Value; a.spec=int8":                                                    "the whole value",
		"a.type=K.Cast$Value; a.spec=x:int8; p.type=HasHeaderKey; p.name=h":                   "the same columns",
		"a.type=ExtractNewDocumentState":                                                      "Extended JSON",
		"a.type=K.Flatten$Value; value.converter.schemas.enable=false":                        "nested objects",
		"a.type=K.TimestampConverter$Value; a.field=x; a.target.type=Date; a.format=yyyy zzz": `"zzz" in its format`,
		"a.type=K.Filter; p.type=HasHeaderKey; p.name=h" + upsert:                             "twgd would remove it",
		"a.type=K.Cast$Key; a.spec=x:int8" + upsert:                                           "Cast$Key cannot be converted",
		"a.type=K.ValueToKey; a.fields=x; b.type=K.MaskField$Value; b.fields=x" + upsert:      "MaskField$Value cannot be converted",
		"a.type=K.ExtractField$Key; a.field=x; pk.fields=y" + upsert:                          "the name of the extracted field",
		"a.type=ExtractNewRecordState; a.delete.handling.mode=rewrite":                        "a delete has no fields",
		"a.type=ExtractNewRecordState; a.route.by.field=x":                                    "route.by.field: this option",
		"a.type=ExtractNewRecordState; a.add.fields=xmin":                                     "only op can be converted",
		router + "a.regex=t|tt; a.replacement=x; topics=tt":                                   "only a part of the name",
		router + "a.regex=(t); a.replacement=$2":                                              "references to the first nine groups",
		debeziumSink + "table.name.format=${source.db}":                                       "a placeholder that cannot",
	} {
		if r, err := Convert(transformed(settings), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q\n%s", settings, err, want, r.Config)
		}
	}
}

func FuzzTimeFormat(f *testing.F) {
	f.Add("EEE, yyyyMMdd'T'HHmm 'o''clock'", true)
	f.Add("yyyy-MM-dd 'é", false)
	f.Fuzz(func(t *testing.T, java string, writing bool) {
		if format, _ := timeFormat(java, writing); strings.Count(format, `"`)%2 != 0 {
			t.Errorf("%q gives %q", java, format)
		}
	})
}
