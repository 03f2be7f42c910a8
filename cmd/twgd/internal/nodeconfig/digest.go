package nodeconfig

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"go.yaml.in/yaml/v3"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/sinks/postgres"
	pgsource "github.com/stream-arrow/twgd/sources/postgres"
)

// Digests returns a hash for each section of each stream, such as "source" or "sinks[db]". They are computed from the
// effective configuration as `twgd config show` prints it, the contents of attached files and the addresses of databases.
// So they depend on no credential, and not on the layout of the files.
func (c *Config) Digests() (map[string]map[string]string, error) {
	var shown struct{ Streams, Registries []map[string]any }
	if err := yaml.Unmarshal(c.loaded.Show(), &shown); err != nil {
		return nil, fmt.Errorf("reading the effective configuration: %w", err)
	}
	all := map[string]map[string]string{}
	streamKey := c.loaded.Root().Below("streams").Element()
	registryKey := c.loaded.Root().Below("registries").Element()
	for i, stream := range shown.Streams {
		options := sharedKeys(streamKey, stream)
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
				sections["registries["+r.Name+"]"] = digest("registries", sharedKeys(registryKey, shown.Registries[j]))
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
	return fmt.Sprintf("%.12x", sha256.Sum256(appendOption(nil, path, value)))
}

// sharedPart returns the part of a key's value that all nodes must agree on, or nil if there is none.
func sharedPart(key config.Key, value any) any {
	if key.PerNode == config.ValuePerNode {
		return nil
	}
	switch v := value.(type) {
	case map[string]any:
		return sharedKeys(key, v)
	case []any:
		elements := make([]any, len(v))
		for i, element := range v {
			elements[i] = sharedPart(key.Element(), element)
		}
		return elements
	case string:
		if key.PerNode == config.QueryPerNode {
			value, _, _ = strings.Cut(v, "?")
		}
	}
	return value
}

// sharedKeys is sharedPart for a mapping. It leaves out each key with the tag since that has its default, so that
// the digests of earlier releases stay valid.
func sharedKeys(parent config.Key, mapping map[string]any) map[string]any {
	shared := map[string]any{}
	for name, value := range mapping {
		key := parent.Below(name)
		part := sharedPart(key, value)
		if !isLaterDefault(key, part) {
			shared[name] = part
		}
	}
	return shared
}

// isLaterDefault reports whether a key has the tag since, and the shared part of its value is that of its default.
func isLaterDefault(key config.Key, part any) bool {
	if key.Since == "" {
		return false
	}
	byDefault, isShown := key.ShownDefault()
	return isShown && reflect.DeepEqual(part, sharedPart(key, byDefault))
}

// appendOption appends a line for each value in the shared part of an option. The paths have no list indexes.
func appendOption(b []byte, path string, value any) []byte {
	switch v := value.(type) {
	case nil:
		return b
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			b = appendOption(b, path+"."+key, v[key])
		}
		return b
	case []any:
		if len(v) > 0 && strings.HasSuffix(path, ".overrides") {
			break // it is printed as a whole, because an empty list in it differs from an omitted one
		}
		for _, element := range v {
			b = appendOption(b, path, element)
		}
		return b
	}
	return fmt.Appendf(b, "%q=%#v\n", path, value)
}
