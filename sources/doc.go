// Package sources defines the interface between twgd and a system that it reads records from, the origin.
//
// Most sources should not implement [Source] directly. Package driver builds one from a type that lists
// logs and reads them from a cursor; only Kafka, which has its own offsets and consumer groups, does
// without it. docs/internals/writing-connectors.md has a complete source, and package sourcetest verifies the
// contracts below.
//
// # Options
//
// A source's options are a struct whose pointer implements [Config]. Struct tags drive decoding,
// validation with line numbers, and `twgd config schema`:
//
//	yaml      the key; fields without it are ignored
//	doc       one sentence that describes the option
//	default   the value if the key is missing, in YAML
//	required  makes the key mandatory; the text says why
//	enum      the allowed values, separated by |
//	min, max  inclusive limits, in YAML
//	pattern   a regular expression for the value; form describes it in words
//	example   the value in the annotated example
//	secret    if "true", the value is never printed
//
// A field may be a string, bool, int or float64, a [ByteSize], [Duration], [Secret], [Location] or
// [Address], or a struct, slice or map of those. Use [Config.Check] for rules that involve several keys.
//
// # Delivery
//
// twgd stores each [Batch] in the raw store ("raw") together with the position after it, in one atomic
// write. Raw is therefore the authority on where reading continues:
//
//  1. When a [Partition] is assigned to this node, the source asks the [Gate] where to start, and
//     reports [Assigned].
//  2. It delivers contiguous batches as [Polled] events, within the limit of [Deps.Ahead].
//  3. Once they are durable, twgd calls [Source.Commit]. The source must not acknowledge a record earlier.
//  4. Before another node takes over, the source reports [Revoked].
//
// A source retries failures itself, and reports them as [Held] events in the meantime. It never skips
// records silently: a range that the origin has lost is a batch with a Gap, and a value that cannot be
// parsed is delivered with [HeaderInvalid].
//
// # Optional interfaces
//
// twgd detects these with type assertions, on the [Source] or on its options, the [Config]. A source from
// package driver already implements Finite and Halting, and takes Tallied from its Origin.
//
//	Interface    On      Enables                                        Without it
//	Described    Config  stated guarantees; typed sinks without decode  the source is assumed to be replayable
//	Declarable   Config  text as written in declared text columns       the source does not learn the declarations
//	Sharded      Config  one shard by default under keep: latest        the default is unchanged
//	Reviewable   Config  audit --end-to-end                             that audit needs Rereadable
//	TableSource  Config  audit --end-to-end compares database tables    that audit needs Reviewable
//	Rereadable   Config  streams without raw; audit --end-to-end        raw is required
//	Inspectable  Config  warnings about the origin's settings           there are no such warnings
//	Clustered    Config  validate and audit detect another cluster      only a running stream does
//	Resumable    Config  validate and audit detect a lost position      only a running stream does
//	Copier       Config  twgd source copy                               that command is refused
//	PartLister   Config  fewer columns with metadata: source            rows have all of Kafka's metadata
//	Finite       Source  run --once ends where the source reports       it ends at the offsets from Config.Ranges
//	Halting      Source  run --once fails at once on a permanent error  it waits as for a temporary error
//	Tallied      Source  file counts in the report of run --once        the report has no file counts
package sources
