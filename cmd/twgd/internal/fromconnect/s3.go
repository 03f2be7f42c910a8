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
	sink.set("to", c.bucket())
	c.note(Action, "topics.dir", "files go to a new folder, "+c.name+", with other names and with metadata columns; point readers at it")
	c.noteRouters()
	switch class := c.class("format.class"); class {
	case "AvroFormat":
		c.toFiles(sink, "avro")
		c.setCompression(sink, "avro.codec", "deflate", map[string]string{"null": "none", "deflate": "deflate", "snappy": "snappy", "zstandard": "zstd"})
	case "JsonFormat":
		c.toFiles(sink, "ndjson")
		c.setCompression(sink, "s3.compression.type", "no compression", map[string]string{"none": "none", "gzip": "gzip"})
	default:
		if c.sink.set("parquet", sink); class != "ParquetFormat" {
			c.note(Unsupported, "format.class", "twgd writes Parquet; raw keeps the original bytes")
		}
		if c.typed {
			sink.set("rows", "typed")
		}
		c.setCompression(sink, "parquet.codec", "zstd", map[string]string{"snappy": "snappy", "zstd": "zstd", "none": "none", "uncompressed": "none"})
	}
	sink.setGiven("partition_by", c.period())
	if n := c.bounded("flush.size", 1, math.MaxInt32); n > 0 {
		sink.set("roll.rows", n)
	}
	age := "rotate.interval.ms"
	if scheduled := c.number("rotate.schedule.interval.ms"); scheduled > 0 && (c.number(age) == 0 || scheduled < c.number(age)) {
		age = "rotate.schedule.interval.ms"
	}
	if c.setMillis(sink, "roll.age", age, time.Second, 24*time.Hour); c.number(age) == 0 {
		c.note(Action, age, "twgd also closes a file after roll.age, by default one minute; raise it for larger files")
	}
	if c.choice("behavior.on.null.values", "write", "ignore", "fail") != "write" {
		c.note(Unsupported, "behavior.on.null.values", "a tombstone becomes a row with __kafka_tombstone set")
	}
	c.noteAWSKeys("aws.access.key.id", "aws.secret.access.key")
	return "lake"
}

// toFiles makes sink a files sink, whose rows are typed if the stream decodes.
func (c *connector) toFiles(sink *tree, format string) {
	c.sink.set("files", sink)
	sink.set("format", format)
	switch {
	case !c.typed:
		c.note(Action, "format.class", "values are not decoded, so each is stored as bytes in __kafka_value; set decode.value to get their fields")
	case format == "ndjson":
		c.note(Action, "format.class", "files end in .ndjson; dates and times are ISO 8601 text, and decimals are numbers")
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

func (c *connector) bucket() string {
	name := c.plain("s3.bucket.name", "bucket")
	if !bucketName.MatchString(name) {
		c.fail("s3.bucket.name", "expected the name of a bucket")
	}
	folder := &url.URL{Path: strings.Trim(cmp.Or(c.get("topics.dir"), "topics"), "/")}
	pathStyle := c.choice("s3.path.style.access.enabled", "true", "false") == "true" && c.has("store.url")
	query := c.storage(c.plain("s3.region", "us-east-1"), "store.url", pathStyle)
	return strings.TrimSuffix(strings.TrimSuffix("s3://"+name+"/"+folder.EscapedPath(), "/")+"?"+query, "?")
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
