package config

import (
	"regexp"
	"slices"
	"strings"
)

// This file classifies the options of custom connectors that have no tag reach, by their names.
//
// It is frozen. Digests and settings are stored, so an edit of these lists would look like an edit of a user's
// configuration. Built-in keys declare their classes in tags, and never get here.

// reachesByName classifies the options of each choice, together with the keys below them.
var reachesByName = map[string]map[Reach][]string{
	sourceChoice: {
		NoRows: strings.Fields(`url address brokers cluster_id group partitions dsn slot catalog profile from listen listener_name subscription subprotocol
			user password password_file token token_file token_param oauth2 tls sasl login signature handshake
			prefetch buffer window rate_limit shards poll settle timeout keepalive discover fetch rack session_timeout static_member leader_epochs
			max_message max_batch max_uploads max_request max_response copy_connections`),
		NewRecords: strings.Fields(`topics topics_regex namespace queue table branch include exclude path paths command ticket subscribe start from_version isolation
			on_gap on_error on_delete on_expired accept_loss resume drop_repeats identity_header last_line max_line
			links omits_empty pages first_page last_record done next param more trust_paging trust_order ignore_errors delta watermark id body
			copy copy_mode recopy migrations keep_expired`),
		NewRows:      strings.Fields("topic key key_header key_value headers format records encoding csv json xml snapshot sample_types folder_columns deletes"),
		SourceTables: strings.Fields("publication tables exclude_tables exclude_columns include_columns numeric text_columns"),
	},
	sinkChoice: {
		NoRows: strings.Fields(`deadline queue durable expect_rows_for heartbeat dsn password_file brokers url admin_url listener_name endpoint workspace
			token token_file oauth2 tls sasl ca_file client_id client_secret shared create location format_version glue
			roll batch compression compact vacuum snapshots merge_manifests lost_coverage confirm topic_settings coverage_topic transactional_prefix
			max_connections max_message max_request max_topics`),
		Planned:    slices.Concat(strings.Fields("name id to catalog table"), layoutNames, rowNames),
		NewRecords: strings.Fields("max_record retain delivery allow_merges topic rename_topic namespace path command partitioner topic_column topic_values"),
		NewRows:    strings.Fields("metadata metadata_position types columns key_column record_id_header record_id_property"),
	},
}

// The names that have one of the other classes.
var (
	layoutNames = strings.Fields("from unnest rows format value_as keep key key_from partition_by overrides")
	rowNames    = strings.Fields("deletes nul")
	opaqueNames = strings.Fields("command ticket subscribe resume body headers paths")
	originNames = strings.Fields("from url listen path queue address table topics topics_regex slot include")

	loginsByName = map[string]login{
		"user": userLogin, "username": userLogin, "url": urlLogin,
		"password": otherLogin, "token": otherLogin, "token_file": otherLogin, "oauth2": otherLogin, "sigv4": otherLogin,
	}
)

// These patterns match a path within the options. It has no list indexes.
var (
	perNodeConnection = regexp.MustCompile(`^([\w.]+\.)?(brokers|listener_name|tls|sasl|oauth2|user|username|password|token|client_id|profile|\w+_file)$`)
	perNodeOfChoice   = map[string]*regexp.Regexp{
		sourceChoice: regexp.MustCompile(`^(fetch|rate_limit|listen|rack|partitions|static_member)$`),
		sinkChoice:   regexp.MustCompile(`^(roll|batch)$`),
	}
	sinkDestination = regexp.MustCompile(`^(to|table|rows)$`)
	sinkCommitLimit = regexp.MustCompile(`^(roll|batch)\.[a-z]+$`)
)

// classifiesByName reports whether a key below one of class c is an option of a connector without a reach, or is below one.
func (c Class) classifiesByName(own declaration) bool {
	isConnector := c.choice == sourceChoice || c.choice == sinkChoice
	return c.untagged != "" || isConnector && c.isOptions && own.Reach == Unclassified
}

// byName returns the class of an untagged key below one of class c.
func (c Class) byName(name string) Class {
	path := join(c.untagged, name)
	class := c
	class.untagged = path
	class.isOptions = false
	class.Setting = NoSetting
	class.PerNode = SameOnAllNodes
	class.Reload = ReloadReopens
	if c.isOptions {
		class.Reach = reachByName(c.choice, name)
		class.Opaque = slices.Contains(opaqueNames, name)
		class.Origin = c.choice == sourceChoice && slices.Contains(originNames, name)
	}
	isPerNode := perNodeConnection.MatchString(path) || perNodeOfChoice[c.choice].MatchString(path)
	if c.PerNode == ValuePerNode || isPerNode && !c.inOverrides {
		class.PerNode = ValuePerNode
	}
	if c.choice != sinkChoice {
		return class
	}
	if path == "to" {
		class.PerNode = QueryPerNode
	}
	switch {
	case slices.Contains(layoutNames, path):
		class.Setting = LayoutSetting
	case slices.Contains(layoutNames, name), slices.Contains(rowNames, name):
		class.Setting = RowSetting
	}
	switch {
	case sinkDestination.MatchString(path):
		class.Reload = ReloadRefused
	case sinkCommitLimit.MatchString(path) && !c.inList:
		class.Reload = ReloadLive
	}
	return class
}

func reachByName(choice, name string) Reach {
	for reach, names := range reachesByName[choice] {
		if slices.Contains(names, name) {
			return reach
		}
	}
	return Unclassified
}

// untaggedElement returns the class of the elements of an untagged list of class c.
func (c Class) untaggedElement() Class {
	if c.untagged == "overrides" || strings.HasSuffix(c.untagged, ".overrides") {
		c.inOverrides = true
	}
	c.Reload = ReloadReopens
	c.inList = true
	return c
}

// withLoginsByName returns a copy of an untagged option in which it and the keys below it have the logins of their names.
func (f *field) withLoginsByName() *field {
	named := *f
	named.login = loginsByName[f.name]
	named.fields = nil
	for _, child := range f.fields {
		named.fields = append(named.fields, child.withLoginsByName())
	}
	if f.elem != nil {
		named.elem = f.elem.withLoginsByName()
	}
	return &named
}
