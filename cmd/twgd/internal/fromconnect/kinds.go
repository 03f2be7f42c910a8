package fromconnect

import (
	"regexp"
	"slices"
	"strings"
)

// kind is one vendor's connector. Those with the same class name differ in their settings and defaults.
type kind struct {
	family   string // the key in sinkConverters
	mimicked string // the value of decode.value.connector
	settings []group
	release  string // if set, settings has all settings of this release
}

var (
	confluentJDBC  = &kind{family: "jdbc", mimicked: "jdbc", settings: confluentJDBCSettings}
	debeziumJDBC   = &kind{family: "jdbc", mimicked: "debezium_jdbc", settings: debeziumJDBCSettings, release: "Debezium's JDBC sink 3.3"}
	confluentS3    = &kind{family: "s3", settings: s3Settings}
	aivenS3        = &kind{family: "aiven-s3", settings: s3Settings}
	apacheIceberg  = &kind{family: "iceberg", mimicked: "iceberg", settings: icebergSettings, release: "Apache's Iceberg sink 1.12"}
	tabularIceberg = &kind{family: "iceberg", mimicked: "iceberg", settings: slices.Concat(tabularSettings, icebergSettings)}
	postgresSource = &kind{settings: postgresSourceSettings}
)

// A sink converter sets the keys of c.sink, and returns the sink's name.
var sinkConverters = map[string]func(c *connector) string{"jdbc": convertJDBC, "s3": convertS3, "aiven-s3": convertAivenS3, "iceberg": convertIceberg}

// Connect accepts a class with or without its package and the suffix Connector.
var sinkClass = regexp.MustCompile(`^(io\.(?:confluent|aiven|debezium|tabular)\.[\w.]+\.|org\.apache\.iceberg\.connect\.)?(Jdbc|S3|AivenKafkaConnectS3|Iceberg)Sink(?:Connector)?$`)

// kindOf returns the kind of a sink connector, or nil. If its class has no package, its settings show the vendor.
func kindOf(p properties) *kind {
	class := sinkClass.FindStringSubmatch(p["connector.class"].value)
	if class == nil {
		return nil
	}
	isFrom := func(vendor string, ownSettings ...string) bool {
		if class[1] != "" {
			return strings.HasPrefix(class[1], vendor)
		}
		return slices.ContainsFunc(ownSettings, func(key string) bool { return p[key].value != "" })
	}
	switch name := class[2]; {
	case name == "Jdbc" && isFrom("io.debezium.", "connection.username", "primary.key.mode", "schema.evolution"):
		return debeziumJDBC
	case name == "Jdbc":
		return confluentJDBC
	case name == "Iceberg" && isFrom("io.tabular.", upsertMode, cdcField, controlGroup):
		return tabularIceberg
	case name == "Iceberg":
		return apacheIceberg
	case name == "S3" && !isFrom("io.aiven."):
		return confluentS3
	}
	return aivenS3
}
