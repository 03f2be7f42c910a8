package catalog

import (
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Service is how a product differs from the reference catalog, which is the zero value.
type Service struct {
	Key   string // the value of catalog.service
	Title string

	// address matches the text of Config.marks. reply matches a line key=value of the catalog's settings. It
	// is known only after connecting, so a service that has it must not depend on it for names or defaults.
	address, reply *regexp.Regexp

	tokenPath string // of the OAuth 2.0 endpoint on the catalog's host, if it is not the protocol's
	scope     string // the default OAuth 2.0 scope

	Native bool // the client writes the metadata, so no server can refuse a kind of change

	NeedsLocation  bool // the client chooses where a new table is stored
	ForcesLocation bool // the client may not choose

	FlatNamespaces bool           // a namespace has one level
	notInName      *regexp.Regexp // characters that a table's name cannot have, once it is in lower case
	IgnoresCase    bool           // names that differ only in letter case are those of one table
	LowerCase      bool           // a column with a capital letter hides the table from query engines
	PortableTypes  bool           // it has no uuid, fixed or time, and no required nested fields
	NoTransforms   bool           // tables are partitioned only by the values of columns
	FlatPartitions bool           // partitioning by a nested field is reported to fail
	NoDeleteFiles  bool           // its engines read deletion vectors, but not the position delete files of format version 2
	ExtraFiles     string         // the only extension that files in metadata/ may have if Iceberg does not define them

	Compacts      bool // it merges small files
	Expires       bool // only it may expire snapshots and limit the metadata log
	DeletesFiles  bool // only it may delete files, and it removes the unreferenced ones
	hiddenHistory bool // see Metadata.HiddenHistory

	metadataLimit int // bytes of metadata above which it refuses a table; 0 if there is no limit
}

// services holds every difference between catalogs. The first match counts. docs/connectors/iceberg-catalogs.md
// describes them for users.
var services = []Service{
	{Key: "s3tables", Title: "S3 Tables", // also through Glue's endpoint; other products use its signing name too
		address:        regexp.MustCompile(`(?m)^host=(.*\.)?s3tables[.-].*amazonaws\.com|^warehouse=(arn:[^:]+:s3tables:|(\d+:)?s3tablescatalog[/:])`),
		ForcesLocation: true, FlatNamespaces: true, notInName: regexp.MustCompile(`[^a-z0-9_]`), LowerCase: true,
		Compacts: true, DeletesFiles: true, metadataLimit: 50_000_000},
	{Key: "glue", Title: "Glue",
		address: regexp.MustCompile(`(?m)^host=(.*\.)?glue[.-].*amazonaws\.com|^sigv4=glue$`), reply: regexp.MustCompile(`^rest\.signing-name=glue$`),
		NeedsLocation: true, FlatNamespaces: true, IgnoresCase: true, FlatPartitions: true, metadataLimit: 20_000_000},
	{Key: "unity", Title: "Unity Catalog",
		address:   regexp.MustCompile(`(?m)^path=.*/unity-catalog/iceberg-rest$`),
		tokenPath: "/oidc/v1/token", scope: "all-apis",
		ForcesLocation: true, FlatNamespaces: true, notInName: regexp.MustCompile(`[. /[:cntrl:]]`), PortableTypes: true, NoTransforms: true,
		NoDeleteFiles: true, Compacts: true, Expires: true},
	{Key: "biglake", Title: "BigLake",
		address: regexp.MustCompile(`(?m)^host=biglake\.(.*\.)?googleapis\.com$`), reply: regexp.MustCompile(`^prefix=projects/[^/]+/catalogs/`),
		metadataLimit: 1_000_000},
	{Key: "polaris", Title: "Polaris",
		address: regexp.MustCompile(`(?m)^(host|path)=.*polaris|^header=Polaris-Realm$`),
		scope:   "PRINCIPAL_ROLE:ALL"},
	{Key: "nessie", Title: "Nessie",
		reply:         regexp.MustCompile(`^nessie\.is-nessie-catalog=true$`),
		hiddenHistory: true},
	{Key: "seaweedfs", Title: "SeaweedFS",
		ExtraFiles: ".stats"},
	{Key: "standard"},
}

// nativeGlue is Glue through its own API, where the limits of its REST endpoint do not apply.
var nativeGlue = Service{Key: "glue", Title: "Glue", Native: true, NeedsLocation: true, FlatNamespaces: true, IgnoresCase: true}

// marks returns what identifies a service before it is contacted, as lines of key=value.
func (c *Config) marks() string {
	u, _ := url.Parse(c.Address()) // Address has parsed it
	lines := []string{"host=" + strings.ToLower(u.Hostname()), "path=" + u.Path, "warehouse=" + c.Warehouse, "sigv4=" + c.SigV4.Service}
	header, _ := parseHeaders(c.Headers) // Check reports the error
	for name := range header {
		lines = append(lines, "header="+name)
	}
	return strings.Join(lines, "\n")
}

// Known returns the service that the configuration names or whose address it has.
func (c *Config) Known() Service {
	if c.Native() {
		return nativeGlue
	}
	marks := c.marks()
	return firstService(func(s Service) bool {
		return s.Key == c.Service || c.recognizes() && s.address != nil && s.address.MatchString(marks)
	})
}

func (c *Config) recognizes() bool { return c.Service == "" || c.Service == "auto" }

// identify returns the service that has replied with these settings.
func (c *Config) identify(settings map[string]string) Service {
	known, replied := c.Known(), firstService(func(s Service) bool {
		for key, value := range settings {
			if s.reply != nil && s.reply.MatchString(key+"="+value) {
				return true
			}
		}
		return false
	})
	if known.Key == "" && c.recognizes() {
		return replied
	}
	known.hiddenHistory = known.hiddenHistory || replied.hiddenHistory // ignoring it would delete files that are in use
	return known
}

func firstService(matches func(Service) bool) Service {
	if i := slices.IndexFunc(services, matches); i >= 0 {
		return services[i]
	}
	return Service{}
}

// NamePart returns text, such as a topic, in a form that the name of a table or namespace can contain.
func (s Service) NamePart(text string) string {
	if s.notInName == nil {
		return text
	}
	return s.notInName.ReplaceAllString(strings.ToLower(text), "_")
}
