package fromconnect

import (
	"cmp"
	"math"
	"net/url"
	"regexp"
	"strings"
	"time"
)

func convertS3(c *connector) string {
	sink := c.sinkOptions
	pathStyle := c.choice("s3.path.style.access.enabled", "true", "false") == "true" && c.has("store.url")
	storage := c.storage(c.plain("s3.region", "us-east-1"), "store.url", pathStyle)
	sink.set("to", c.location("s3.bucket.name", cmp.Or(c.get("topics.dir"), "topics"), storage))
	c.noteNewFolder("topics.dir")
	c.noteRouters()
	switch class := c.class("format.class"); class {
	case "AvroFormat":
		c.toFiles(sink, "avro", "format.class")
		c.setCompression(sink, "avro.codec", "deflate", map[string]string{"null": "none", "deflate": "deflate", "snappy": "snappy", "zstandard": "zstd"})
	case "JsonFormat":
		c.toFiles(sink, "ndjson", "format.class")
		c.keepJSONValues("format.class")
		c.setCompression(sink, "s3.compression.type", "no compression", map[string]string{"none": "none", "gzip": "gzip"})
	default:
		if class != "ParquetFormat" {
			c.note(Unsupported, "format.class", "twgd writes Parquet; raw keeps the original bytes")
		}
		c.toParquet(sink, "parquet.codec")
	}
	sink.setGiven("partition_by", c.period())
	c.setRows(sink, "flush.size")
	age := "rotate.interval.ms"
	if scheduled := c.number("rotate.schedule.interval.ms"); scheduled > 0 && (c.number(age) == 0 || scheduled < c.number(age)) {
		age = "rotate.schedule.interval.ms"
	}
	if c.setMillis(sink, "roll.age", age, time.Second, 24*time.Hour); c.number(age) == 0 {
		c.note(Action, age, "twgd also closes a file after roll.age, by default one minute; raise it for larger files")
	}
	if c.choice("behavior.on.null.values", "fail", "ignore", "write") != "write" {
		c.skipTombstones("behavior.on.null.values")
	}
	storesKeys, storesHeaders := c.flag("store.kafka.keys"), c.flag("store.kafka.headers")
	c.chain.keepsMetadata = storesKeys || storesHeaders
	if c.chain.keepsMetadata {
		c.note(Unsupported, c.first("store.kafka.keys", "store.kafka.headers"), "the key and the headers are both in each row, and not in files of their own")
	}
	c.noteAWSKeys("aws.access.key.id", "aws.secret.access.key")
	return "lake"
}

func (c *connector) noteNewFolder(key string) {
	c.note(Action, key, "files go to a new folder, "+c.name+", with other names and with metadata columns; point readers at it")
}

func (c *connector) setRows(sink *tree, key string) {
	if n := c.bounded(key, 1, math.MaxInt32); n > 0 {
		sink.set("roll.rows", n)
	}
}

func (c *connector) toParquet(sink *tree, codecKey string) {
	c.sink.set("parquet", sink)
	if c.typed {
		sink.set("rows", "typed")
	}
	c.setCompression(sink, codecKey, "zstd", map[string]string{"snappy": "snappy", "zstd": "zstd", "none": "none", "uncompressed": "none"})
}

// toFiles makes sink a files sink, whose rows are typed if the stream decodes. key is the setting of the format.
func (c *connector) toFiles(sink *tree, format, key string) {
	c.sink.set("files", sink)
	sink.set("format", format)
	if !c.typed {
		c.note(Action, key, "values are not decoded, so each is stored as bytes in __kafka_value; set decode.value to get their fields")
	}
}

// keepJSONValues makes JSON without a schema reach JSON files as it was sent, and notes the cases in which it does not.
func (c *connector) keepJSONValues(key string) {
	if !c.typed {
		return
	}
	if c.plainJSON() && !c.chain.computes {
		c.stream.set("decode.value.others", "json")
	} else if c.schemaless() {
		c.note(Unsupported, key, "the transforms need typed fields, so 3 may be written as 3.0, and a value of another type than the field's first goes to _extra")
	}
	if c.schemaless() {
		c.note(Action, key, "files end in .ndjson, and a field that a record lacks is written as null")
	} else {
		c.note(Action, key, "files end in .ndjson; dates and times of a schema are ISO 8601 text, and decimals are numbers")
	}
}

// setCompression converts a codec. usual names the sink's default.
func (c *connector) setCompression(sink *tree, key, usual string, codecs map[string]string) {
	if codec := strings.ToLower(c.get(key)); codecs[codec] != "" {
		sink.set("compression", codecs[codec])
	} else if codec != "" {
		c.note(Unsupported, key, usual+" is used")
	}
}

func (c *connector) noteAWSKeys(id, secret string) {
	if c.has(id) || c.has(secret) {
		c.note(Action, id, "set the environment variable AWS_ACCESS_KEY_ID")
		c.note(Action, secret, "set the environment variable AWS_SECRET_ACCESS_KEY")
	}
}

var bucketName = regexp.MustCompile(`^([\w.-]+|\$\{\w+\})$`)

// location returns the URL of a folder in the bucket that a setting names.
func (c *connector) location(bucketKey, folder, query string) string {
	name := c.plain(bucketKey, "bucket")
	if !bucketName.MatchString(name) {
		c.fail(bucketKey, "expected the name of a bucket")
	}
	escaped := (&url.URL{Path: strings.Trim(folder, "/")}).EscapedPath()
	return strings.TrimSuffix(strings.TrimSuffix("s3://"+name+"/"+escaped, "/")+"?"+query, "?")
}

// storage returns the query of an s3:// location.
func (c *connector) storage(region, endpointKey string, pathStyle bool) string {
	var query []string
	if region != "" {
		query = append(query, "region="+region)
	}
	if c.has(endpointKey) {
		query = append(query, "endpoint="+c.url(endpointKey))
	}
	if pathStyle {
		query = append(query, "use_path_style=true")
	}
	return strings.Join(query, "&")
}

// period returns the value of partition_by, or "" for folders by Kafka partition.
func (c *connector) period() (period string) {
	switch c.class("partitioner.class") {
	case "", "DefaultPartitioner":
		c.used["timezone"] = true // it only aligns scheduled rotations
		return ""
	case "DailyPartitioner":
		period = "day"
	case "HourlyPartitioner":
		period = "hour"
	case "TimeBasedPartitioner":
		ms := c.number("partition.duration.ms")
		if period = "day"; ms < 86_400_000 {
			period = "hour"
		}
		if ms != 3_600_000 && ms != 86_400_000 {
			c.note(Unsupported, "partition.duration.ms", "folders are by "+period)
		}
	default:
		c.note(Unsupported, "partitioner.class", "folders are by Kafka partition, or with partition_by by day or hour")
		return ""
	}
	c.note(Unsupported, c.first("path.format", "partitioner.class"), "folders are named dt=YYYY-MM-DD and hour=HH")
	if !strings.HasSuffix(c.get("timestamp.extractor"), "Record") {
		c.note(Unsupported, "timestamp.extractor", "the record's Kafka timestamp selects the folder")
	}
	if zone := strings.TrimPrefix(c.get("timezone"), "Etc/"); zone != "" && zone != "UTC" && zone != "GMT" {
		c.note(Unsupported, "timezone", "folders are in UTC")
	}
	return period
}
