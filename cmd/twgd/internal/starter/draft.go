package starter

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/text/plural"
)

// draft is a configuration in progress.
type draft struct {
	Options

	// From the arguments. One of topic, files and database is set, and one of lake, dsn and catalog.
	topic      *kafkaTopic
	prefix     *topicPrefix // nil unless topic stands for the topics of a database
	files      *fileSet
	database   *database
	lake       config.Location
	dsn        string
	catalog    *catalog
	overrides  settings
	raw, state config.Location
	registry   registry
	glue       *glueTable        // nil without one
	passwords  map[string]string // by the variable that replaces them

	// From the sample.
	guesses    settings // options of files
	records    int64
	whole      bool
	withoutCSV bool // it has records, and none is a row of a CSV file
	key, value encoding
	contentIDs bool
	unwrap     string
	beside     string // the field of some change events that keeps them from being unwrapped
	declarations
	tableDeclared bool // they come from the Glue table

	warnings []string
	problem  string
}

// adopt takes the guesses from a survey.
func (d *draft) adopt(s *survey) {
	d.records, d.key, d.value, d.contentIDs = s.records, commonest(s.keys), commonest(s.values), s.contentIDs
	d.withoutCSV = s.records > 0 && !s.hasCSV
	switch {
	case d.files != nil && d.value != jsonObject: // the source knows the format
		d.value = absent
	case d.value == absent:
		d.value = jsonObject
	case d.value == plainText:
		d.value = opaque
	}
	if d.value == jsonObject {
		rows := &s.rows
		if d.unwrap = s.unwrap(); d.unwrap == debezium {
			rows = &s.changedRows
		} else if s.mostlyChanges() {
			d.beside = s.beside
		}
		if s.described == 0 && !d.sourceSeesMore() {
			d.declarations = declare(rows, d.files != nil, s.textColumns)
		}
		if s.described == 0 && d.glue != nil {
			d.declareTable(rows)
		}
	}
}

// sourceSeesMore reports whether the sample is only a part of the files. Their source then chooses
// better types without declarations, because it samples all of them.
func (d *draft) sourceSeesMore() bool { return d.files != nil && !d.whole && d.records > 0 }

// decodesKey reports whether the keys identify the rows of a captured table.
func (d *draft) decodesKey() bool {
	return d.unwrap == debezium && d.topic != nil && (d.key == jsonObject || d.key == plainText || d.key.framed() && d.key == d.value)
}

// replicates reports whether the destination can keep one row per key.
func (d *draft) replicates() bool { return d.dsn != "" || d.Delta || d.Iceberg }

// summary says what was guessed, and from what.
func (d *draft) summary() string {
	if d.database != nil {
		return d.database.summary()
	}
	if d.prefix != nil {
		return d.prefix.summary(d.records, d.value)
	}
	if d.tableDeclared {
		return fmt.Sprintf("The types are those of %s, compared with %s.", d.glue, plural.Count(d.records, "record"))
	}
	if d.records == 0 && d.topic != nil {
		return "The topic has no records yet, so JSON is assumed and all column types are inferred."
	} else if d.records == 0 {
		return "No rows were read, so all column types are inferred."
	}
	sample := "a sample of " + plural.Count(d.records, "record")
	if d.whole {
		sample = "all of the source, " + plural.Count(d.records, "record")
	}
	found := []string{encodingNames[d.value]}
	if d.files != nil && d.value == jsonObject {
		found[0] = "rows without a schema"
	}
	if d.unwrap != "" {
		found = append(found, map[string]string{connect: "in Kafka Connect's envelope", debezium: "with Debezium's change events"}[d.unwrap])
	}
	if len(d.columns) > 0 {
		found = append(found, "and the types of "+plural.Count(len(d.columns), "column"))
	}
	return fmt.Sprintf("Guessed from %s: %s.", sample, strings.Join(found, ", "))
}

var encodingNames = map[encoding]string{
	absent: "files whose format gives the columns", jsonObject: "JSON", xmlDocument: "XML",
	confluentFrame: "Confluent's schema registry frames", apicurioFrame: "Apicurio's schema registry frames",
	glueFrame: "AWS Glue's schema registry frames", opaque: "values that are neither JSON objects nor XML, and name no schema",
}

// regionVariable has the region of a Glue registry.
const regionVariable = "AWS_REGION"

// steps lists what the user must do or know before the first run.
func (d *draft) steps() (steps []string) {
	for _, name := range slices.Sorted(maps.Keys(d.passwords)) {
		if name != registryPassword || d.value.needsRegistryURL() {
			steps = append(steps, fmt.Sprintf("The password is not in the configuration: set %s.", name))
		}
	}
	if d.value == glueFrame {
		steps = append(steps, "The AWS Glue Schema Registry needs its region: set "+regionVariable+", or write it into registries[0].glue.region. Credentials come from the environment.")
	}
	if d.catalog != nil {
		steps = append(steps, d.catalog.steps()...)
	}
	if d.beside != "" {
		steps = append(steps, fmt.Sprintf("The records look like Debezium's change events, but some also have the field %s, which unwrapping would drop. "+
			"They are stored whole; to store only their rows, set unwrap: debezium and remove columns.", d.beside))
	}
	if d.value == jsonObject && d.sourceSeesMore() && !d.tableDeclared && d.problem == "" {
		steps = append(steps, "The files have more rows than the sample, so no types are declared; the first run infers them from all files.")
	}
	if d.value == opaque {
		steps = append(steps, "Values are stored as bytes. For Avro or Protobuf, add decode: {value: {format: …, schema: file:///…}} and rows: typed.")
	}
	if d.Registry != "" && !d.value.needsRegistryURL() && d.records > 0 {
		steps = append(steps, "The records name no schema in a registry at a URL, so --registry was not used.")
	}
	if d.unwrap == debezium && len(d.columns) > 0 {
		steps = append(steps, "Events without schemas have times as numbers and decimals as base64: declare those with the option epoch, and set decimal.handling.mode=string in the connector.")
	}
	if d.unwrap == debezium && d.replicates() && !d.decodesKey() {
		steps = append(steps, "The events have no usable keys, so each is appended. For a replica, set keep: latest, key and key_from: value.")
	}
	return append(steps, d.warnings...)
}
