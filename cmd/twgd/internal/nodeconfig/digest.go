package nodeconfig

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/sinks/postgres"
	pgsource "github.com/stream-arrow/twgd/sources/postgres"
)

// perNode matches the options of a stream that may differ between the nodes of a cluster. The paths have no list indexes.
var perNode = regexp.MustCompile(`^(` + strings.Join([]string{
	// Limits of memory and time.
	`budget|raw\.flush|quarantine\.budget|sinks\.(queue|deadline|\w+\.(roll|batch))|source\.\w+\.(fetch|rate_limit)`,
	// The node's own address and share.
	`source\.\w+\.(listen|rack|partitions|static_member)`,
	// Connections and logins.
	`(source|sinks|quarantine|registries)\.[\w.]+\.(brokers|listener_name|tls|sasl|oauth2|user|username|password|token|client_id|profile|\w+_file)`,
	// Local paths. The quarantine is in the data directory by default.
	`quarantine\.to|functions\.(wasm|flight)|lookups\.file|decode\.\w+\.import_paths`,
}, "|") + `)$`)

// laterDefaults has the default of each option that release 0.5.0 lacked, as `twgd config show` prints it. Such an
// option is left out while it has that value, so that the digests of earlier releases stay valid.
var laterDefaults = map[string]string{
	"audit.time_share":             "0",
	"decode.key.connector":         "",
	"decode.key.nulls":             "keep",
	"decode.value.connector":       "",
	"decode.value.nulls":           "keep",
	"sinks.iceberg.columns":        "all",
	"decode.key.debezium_types":    "logical",
	"decode.value.debezium_types":  "logical",
	"sinks.iceberg.overrides":      "[]",
	"sinks.delta.overrides":        "[]",
	"sinks.iceberg.retain":         "0s",
	"sinks.delta.retain":           "0s",
	"sinks.postgres.retain":        "0s",
	"sinks.heartbeat":              "0s",
	"sinks.parquet.glue.use_types": "false",
	"state.retain":                 "0s",
	"tables.outcomes":              "",
}

// location matches the options whose URL has connection settings in its query.
var location = regexp.MustCompile(`^((raw|state|sinks\.\w+)\.to|source\.files\.from)$`)

// Digests returns a hash for each section of each stream, such as "source" or "sinks[db]". They are computed from the
// effective configuration as `twgd config show` prints it, the contents of attached files and the addresses of databases.
// So they depend on no credential, and not on the layout of the files.
func (c *Config) Digests() (map[string]map[string]string, error) {
	var shown struct{ Streams, Registries []map[string]any }
	if err := yaml.Unmarshal(c.loaded.Show(), &shown); err != nil {
		return nil, fmt.Errorf("reading the effective configuration: %w", err)
	}
	all := map[string]map[string]string{}
	for i, options := range shown.Streams {
		s, sections := &c.Streams[i], map[string]string{}
		sinks, _ := options["sinks"].([]any)
		for j, sink := range sinks {
			sections["sinks["+s.Sinks[j].Name+"]"] = digest("sinks", sink) + databaseDigest(s.Sinks[j].Options)
		}
		delete(options, "sinks")
		for key, value := range options {
			sections[key] = digest(key, value)
		}
		sections["source"] += databaseDigest(s.Source.Options)
		for _, f := range c.Attachments(s.Name) {
			sections[f.Option] = f.Digest
		}
		for j, r := range c.Registries {
			if s.Decode.UsesRegistry(r.Name) {
				sections["registries["+r.Name+"]"] = digest("registries", shown.Registries[j])
			}
		}
		all[s.Name] = sections
	}
	return all, nil
}

// databaseDigest returns a hash of the servers and the database in a connector's DSN, or "" if it has none.
func databaseDigest(options any) string {
	switch o := options.(type) {
	case *postgres.Config:
		return digest("dsn", database(o.DSN))
	case *pgsource.Config:
		return digest("dsn", database(o.DSN))
	}
	return ""
}

func database(dsn string) string {
	c, err := pgconn.ParseConfig(dsn)
	if err != nil {
		return "" // the connector reports it
	}
	servers := map[string]bool{fmt.Sprint(strings.ToLower(c.Host), " ", c.Port): true}
	for _, f := range c.Fallbacks {
		servers[fmt.Sprint(strings.ToLower(f.Host), " ", f.Port)] = true
	}
	return fmt.Sprint(servers, cmp.Or(c.Database, c.User)) // fmt sorts the keys
}

func digest(path string, value any) string {
	return fmt.Sprintf("%.12x", sha256.Sum256(appendShared(nil, path, value)))
}

// appendShared appends the parts of an option that all nodes must agree on.
func appendShared(b []byte, path string, value any) []byte {
	unset, isLater := laterDefaults[path]
	if perNode.MatchString(path) || isLater && fmt.Sprint(value) == unset {
		return b
	}
	switch v := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			b = appendShared(b, path+"."+key, v[key])
		}
		return b
	case []any:
		if len(v) > 0 && strings.HasSuffix(path, ".overrides") {
			break // it is printed as a whole, because an empty list in it differs from an omitted one
		}
		for _, element := range v {
			b = appendShared(b, path, element)
		}
		return b
	case string:
		if location.MatchString(path) {
			value, _, _ = strings.Cut(v, "?")
		}
	}
	return fmt.Appendf(b, "%q=%#v\n", path, value)
}
