package fromconnect

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"
)

// aivenSetting returns the name of a setting that also has a deprecated name with underscores.
func (c *connector) aivenSetting(name, deprecated string) string {
	return c.first(name, deprecated, name)
}

// convertAivenS3 converts Aiven's S3 sink.
func convertAivenS3(c *connector) string {
	sink := c.sinkOptions
	sink.set("to", c.aivenLocation())
	c.noteRouters()
	format := c.choice("format.output.type", "csv", "jsonl", "json", "parquet")
	compression := c.aivenSetting("file.compression.type", "output_compression")
	if format == "parquet" {
		c.toParquet(sink, compression)
	} else {
		c.toFiles(sink, "ndjson", "format.output.type")
		sink.set("compression", "gzip") // the connector's default
		c.setCompression(sink, compression, "gzip", map[string]string{"none": "none", "gzip": "gzip", "zstd": "zstd"})
	}
	if format == "csv" || format == "json" {
		c.note(Unsupported, "format.output.type", "twgd writes one JSON object per line instead of "+format)
	}
	c.aivenFields(format)
	sink.setGiven("partition_by", c.aivenPeriod())
	c.setRows(sink, "file.max.records")
	c.noteAWSKeys(c.aivenSetting("aws.access.key.id", "aws_access_key_id"), c.aivenSetting("aws.secret.access.key", "aws_secret_access_key"))
	if c.has("aws.sts.role.arn") {
		c.note(Action, "aws.sts.role.arn", "name the role in an AWS profile, and set the environment variable AWS_PROFILE")
	}
	return "lake"
}

const aivenTemplate = "file.name.template"

var keyInTemplate = regexp.MustCompile(`\{\{\s*key\s*\}\}`)

// aivenLocation returns the bucket, and the folders that all file names begin with.
func (c *connector) aivenLocation() string {
	template := c.get(c.first("aws.s3.prefix", "aws_s3_prefix", "file.name.prefix")) + c.get(aivenTemplate)
	if keyInTemplate.MatchString(template) {
		c.fail(aivenTemplate, "with {{key}}, the connector keeps a file for each key; twgd keeps one row per key only in a table, with keep: latest")
	}
	fixed, _, _ := strings.Cut(template, "{{")
	folder, _ := path.Split(fixed)
	c.noteNewFolder(aivenTemplate)
	endpoint := c.aivenSetting("aws.s3.endpoint", "aws_s3_endpoint")
	if p := c.settings[endpoint]; c.has(endpoint) && !strings.Contains(p.value, "://") && !provided.MatchString(p.value) { // the AWS SDK then uses HTTPS
		c.settings[endpoint] = property{"https://" + p.value, p.label}
	}
	region := cmp.Or(c.plain(c.aivenSetting("aws.s3.region", "aws_s3_region"), "us-east-1"), "us-east-1")
	return c.location(c.aivenSetting("aws.s3.bucket.name", "aws_s3_bucket"), folder, c.storage(region, endpoint, c.has(endpoint)))
}

// aivenPeriod returns the value of partition_by, or "" if the names of the files have no time.
func (c *connector) aivenPeriod() (period string) {
	switch template := c.get(aivenTemplate); {
	case strings.Contains(template, "unit=HH"):
		period = "hour"
	case strings.Contains(template, "unit="):
		period = "day"
	default:
		return ""
	}
	c.note(Unsupported, aivenTemplate, "folders are named dt=YYYY-MM-DD and hour=HH, by the record's Kafka timestamp in UTC")
	return period
}

// aivenFields converts the choice of the parts of a record. By default, the connector puts them into an envelope,
// as in {"key": …, "value": …}. A query can build it if the value is JSON and no transform has changed it.
func (c *connector) aivenFields(format string) {
	key := c.aivenSetting("format.output.fields", "output_fields")
	fields := c.list(key)
	if len(fields) == 0 {
		fields = []string{"value"}
	}
	if !slices.Contains(fields, "value") {
		c.fail(key, "twgd always writes the value; add it to the list, and leave its fields out with a derived table")
	}
	c.chain.keepsMetadata = slices.ContainsFunc(fields, among([]string{"key", "headers", "timestamp"}))
	hasEnvelope := c.choice("format.output.envelope", "true", "false") == "true" || len(fields) > 1
	if hasEnvelope && format != "parquet" && c.plainJSON() && !c.chain.unwrapped && !c.chain.changesFields() {
		c.stream.set("decode.value.others", "ignore")
		c.addEnvelope(key, fields)
		return
	}
	if hasEnvelope && c.typed {
		c.note(Unsupported, key, "the fields of the value are at the top level, and the other parts of a record are in the columns __kafka_*")
	}
	if c.chain.unwrapped {
		c.skipTombstones(key)
	}
	if format != "parquet" {
		c.keepJSONValues("format.output.type")
	}
}

func (c *connector) addEnvelope(key string, fields []string) {
	parts := map[string]string{
		"value":     c.payload("value"),
		"offset":    "__kafka_offset",
		"timestamp": "__kafka_timestamp",
	}
	switch c.class("key.converter") {
	case "StringConverter":
		parts["key"] = "convert_from(__kafka_key, 'UTF8')"
	case "JsonConverter":
		parts["key"] = c.payload("key")
	}
	var columns []string
	for _, field := range fields {
		if parts[field] == "" {
			c.note(Unsupported, key, "the column __kafka_"+field+" has the record's "+field+", with bytes in base64")
			continue
		}
		columns = append(columns, parts[field]+" as "+quoteName(field))
	}
	c.chain.keepsMetadata = len(columns) < len(fields)
	step{connector: c, alias: "envelope"}.add(query{columns: strings.Join(columns, ",\n  ")})
}

// payload returns SQL for the JSON of the key or the value, without the schema that JsonConverter may have put around it.
func (c *connector) payload(part string) string {
	document := "convert_from(__kafka_" + part + ", 'UTF8')::json"
	if strings.EqualFold(c.get(part+".converter.schemas.enable"), "false") {
		return document
	}
	return "case when " + document + " ?& array['schema', 'payload']\n    then " + document + " -> 'payload'\n    else " + document + " end"
}
