package sources

// Described is implemented by a Config whose source is built on package driver. Such a Config
// returns errors.ErrUnsupported from Ranges. Its values are JSON, or name a schema from
// Deps.Schema, so typed sinks need no decode section.
type Described interface {
	Describe() Description
}

// Declarable is implemented by a Config whose source converts text to other types, and must not do so for a
// column that is declared as text.
type Declarable interface {
	// Declare receives decode.value.columns before the Config is used. It does not modify the map.
	Declare(columns map[string]string)
}

// Sharded is implemented by a Config whose option shards spreads the input over partitions regardless of
// its keys, so that the records of a key have no order.
type Sharded interface {
	// Unshard sets one shard. It is called before the Config is used, if a sink keeps the latest record of
	// each key and the option is not set.
	Unshard()
	// Unordered reports whether there are several shards.
	Unordered() bool
}

// Description states the guarantees of a source. It is derived from the options alone.
type Description struct {
	Traits   Traits
	Position PositionKeeper
	// PerNode means that each node reads a log of its own, which has the number Deps.Slot. While a node is
	// gone, another one writes its backlog to the sinks.
	PerNode bool
	// Identity names the value by which a source that is not replayable detects redeliveries, such as "an
	// Idempotency-Key". It may be empty.
	Identity string
	// Endless means that the source cannot tell when it has read everything, as with a live feed.
	Endless bool
	// Passive means that reading changes nothing at the origin, so that validate may read the first records.
	Passive bool
	// Note is advice on a valid configuration, which validate prints. It may be empty.
	Note string
	// Condition is what the origin must do for a replayable source to read every record, such as
	// "the list grows only at its end". It may be empty.
	Condition string
	// XML means that the values are XML documents, so that decode.value.format defaults to xml.
	XML bool
	// Changes means that the values are Debezium's change events, and that both they and the keys name a schema
	// from Deps.Schema. The stream then unwraps the values, decodes the keys and applies truncates.
	Changes bool
	// Snapshots means that the source reads versions of a whole table, and marks where each begins. Sinks keep the
	// rows of the latest one. Only the files source can write such a mark.
	Snapshots bool
}

// PositionKeeper identifies the party that tracks which records have been stored.
type PositionKeeper int

// The values of PositionKeeper.
const (
	// PositionInRaw means that the position is stored in the same write as the records.
	PositionInRaw PositionKeeper = iota
	// PositionInSender means that a client or broker sends records until they are acknowledged.
	// Such a source has no end.
	PositionInSender
)

// Describe returns the description of a source's configuration.
func Describe(c Config) Description {
	if d, ok := c.(Described); ok {
		return d.Describe()
	}
	return Description{Traits: Traits{Replayable: true}}
}

// Guarantee states how often a record reaches raw.
func (d Description) Guarantee() string {
	switch {
	case d.Position == PositionInRaw && d.Traits.Replayable && d.Condition != "":
		return "exactly once if " + d.Condition + ": the position is stored with the records"
	case d.Position == PositionInRaw && d.Traits.Replayable:
		return "exactly once: the position is stored with the records"
	case d.Position == PositionInRaw:
		return "at most once: records that were not stored cannot be read again"
	case d.Identity != "":
		return "at least once: records are acknowledged when raw is durable, and repeats with " + d.Identity + " are stored once"
	}
	return "at least once: records are acknowledged when raw is durable, so a retry may store them twice"
}
