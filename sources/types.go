package sources

import (
	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/record"
)

// These aliases let other modules name the types in this package's signatures.
type (
	// Record is one record. Its main fields are Key and Value ([]byte), Headers ([]Header), Offset, and
	// Timestamp (milliseconds since 1970 UTC). A nil Key or Value is null, which differs from an empty one.
	Record = record.Record
	// Header is one header of a record, with a Key (string) and a Value ([]byte).
	Header = record.Header
	// Batch is a section of one partition's log.
	Batch = record.Batch
	// Partition identifies one ordered log by Cluster, Topic, TopicID, Number and Generation. It is
	// comparable, and its method Path returns a relative path that is safe in file systems and object stores.
	Partition = record.Partition
	// Span is the half-open range of offsets [From, To).
	Span = record.Span
	// Report records a configuration error. key is the path below the connector's options, found is the
	// offending value or "", and problem says what is expected.
	Report = config.Report
)

// Record headers that twgd interprets. A source must not copy names that start with "__twg_" from
// its input unchanged.
const (
	// HeaderOrigin is the record's place in the origin, such as a file and line, or a message id.
	// Reject messages begin with it.
	HeaderOrigin = record.HeaderOrigin
	// HeaderInvalid says why the source could not parse the value. Typed sinks reject the record
	// with this reason; raw keeps its bytes.
	HeaderInvalid = record.HeaderInvalid
)

// Types for the fields of an options struct. They are parsed, validated and described in the JSON Schema
// like the options of the built-in connectors.
type (
	// ByteSize is a number of bytes, written as 16MiB or 64KB. Its underlying type is int64.
	ByteSize = config.Size
	// Duration is written as 250ms, 5m or 30d. Convert it with time.Duration(d).
	Duration = config.Duration
	// Secret is a string that is printed as "(hidden)". string(s) returns the value.
	Secret = config.Secret
	// Location is the URL of a directory or a bucket prefix, such as file:///data or s3://bucket/prefix.
	Location = config.Location
	// Address is the host:port of a TCP endpoint.
	Address = config.Address
)

// The values of Record.TimestampType.
const (
	TimestampNone      = record.TimestampNone      // the record has no timestamp
	TimestampCreate    = record.TimestampCreate    // set by the producer
	TimestampLogAppend = record.TimestampLogAppend // set on arrival
)
