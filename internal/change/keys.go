package change

import (
	"slices"
	"strings"
)

// Reach says which rows an edit of a configuration key affects.
type Reach int

// The reaches.
const (
	Unclassified Reach = iota // a key of a custom connector
	NoRows                    // connections, limits, timing, and the storage of the same rows
	Planned                   // existing rows; the key is among the Settings of a sink, or a plan finds the edit in the destination
	NewRecords                // which records arrive from now on
	NewRows                   // the values of new rows; existing rows keep theirs
	SourceTables              // a node changes the replicas of a database's tables when it loads the edit
)

// Section is a part of a stream's configuration.
type Section string

// The sections.
const (
	OfStream Section = "stream"
	OfSource Section = "source" // the options of any kind of source
	OfSink   Section = "sink"   // an entry of sinks, and the options of any kind of sink
	OfDecode Section = "decode" // decode, decode.value and decode.key
)

// reaches classifies each key, together with those below it.
var reaches = map[Section]map[Reach]string{
	OfStream: {
		NoRows:     "raw state ack budget quarantine recovery audit",
		Planned:    "name id functions lookups secrets tables table_misfits rollback",
		NewRecords: "contract dedup",
	},
	OfSource: {
		NoRows: `url address brokers cluster_id group partitions dsn slot catalog profile from listen listener_name subscription subprotocol
			user password password_file token token_file token_param oauth2 tls sasl login signature handshake
			prefetch buffer window rate_limit shards poll settle timeout keepalive discover fetch rack session_timeout static_member leader_epochs
			max_message max_batch max_uploads max_request max_response copy_connections`,
		NewRecords: `topics topics_regex namespace queue table branch include exclude path paths command ticket subscribe start from_version isolation
			on_gap on_error on_delete on_expired accept_loss resume drop_repeats identity_header last_line max_line
			links omits_empty pages first_page last_record done next param more trust_paging trust_order ignore_errors delta watermark id body
			copy copy_mode recopy migrations keep_expired`,
		NewRows:      "topic key key_header key_value headers format records encoding csv json xml snapshot sample_types folder_columns deletes",
		SourceTables: "publication tables exclude_tables exclude_columns include_columns numeric text_columns",
	},
	OfSink: {
		NoRows: `deadline queue durable expect_rows_for heartbeat dsn password_file brokers url admin_url listener_name endpoint workspace
			token token_file oauth2 tls sasl ca_file client_id client_secret shared create location format_version glue
			roll batch compression compact vacuum snapshots merge_manifests lost_coverage confirm topic_settings coverage_topic transactional_prefix
			max_connections max_message max_request max_topics`,
		Planned:    "name id to catalog table " + strings.Join(slices.Concat(layoutKeys, rowKeys), " "),
		NewRecords: "max_record retain delivery allow_merges topic rename_topic namespace path command partitioner topic_column topic_values",
		NewRows:    "metadata metadata_position types columns key_column record_id_header record_id_property",
	},
	OfDecode: {
		NoRows:  "registry import_paths mask",
		Planned: "evolve max_columns record_type format message nanoseconds connector nulls columns column_options others lenient xml unwrap unavailable_value truncates skip_schemas",
		NewRows: "schema nano_timestamps debezium_types infer_numbers infer_times infer_from_tables",
	},
}

// ReachOf classifies a key of a section.
func ReachOf(section Section, key string) Reach {
	for reach, keys := range reaches[section] {
		if slices.Contains(strings.Fields(keys), key) {
			return reach
		}
	}
	return Unclassified
}
