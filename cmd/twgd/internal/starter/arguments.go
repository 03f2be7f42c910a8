package starter

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/stream-arrow/twgd/internal/config"
	"github.com/stream-arrow/twgd/internal/objstore"
)

// Environment variables that a configuration may refer to.
const (
	RegistryVariable = "SCHEMA_REGISTRY_URL"
	registryPassword = "SCHEMA_REGISTRY_PASSWORD"
	kafkaPassword    = "KAFKA_PASSWORD"
	postgresPassword = "PGPASSWORD" // read by the driver
)

// Default sizes of the sample, in records.
const (
	topicSample = 100_000
	fileSample  = 1_000_000
)

type kafkaTopic struct {
	brokers         []string
	topics          []string // nil if the draft's prefix selects them
	tls             bool
	user, mechanism string
}

type fileSet struct {
	from             config.Location
	include, exclude []string
}

type registry struct{ url, user string }

// newDraft interprets the arguments. Its errors do not quote them, because they may contain passwords.
func newDraft(o Options) (*draft, error) {
	d := &draft{Options: o, passwords: map[string]string{}}
	if err := d.setSource(o.From); err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}
	if o.Name != "" && streamName(o.Name) != o.Name {
		return nil, errors.New("--name: expected up to 60 of a-z, 0-9 and _")
	}
	if err := d.setDestination(o.To); err != nil {
		return nil, fmt.Errorf("--to: %w", err)
	}
	if err := d.setOverrides(); err != nil {
		return nil, fmt.Errorf("--set: %w", err)
	}
	fromEnv, _ := o.Env(RegistryVariable)
	if err := d.setRegistry(cmp.Or(o.Registry, fromEnv)); err != nil {
		return nil, fmt.Errorf("--registry: %w", err)
	}
	if o.Columns != "" && d.prefix != nil {
		return nil, errors.New("--columns: the topics of a prefix have different columns; omit this flag")
	}
	if o.Columns != "" {
		table, err := parseGlueTable(o.Columns)
		if err != nil {
			return nil, fmt.Errorf("--columns: %w", err)
		}
		d.glue = table
	}
	return d, nil
}

func (d *draft) setSource(from string) (err error) {
	if rest, ok := strings.CutPrefix(from, "kafka://"); ok {
		return d.setTopic(rest)
	}
	if isPostgres(from) {
		return d.setSourceDatabase(from)
	}
	if scheme, _, isURL := strings.Cut(from, "://"); isURL && !slices.Contains(storeSchemes, scheme) {
		return errors.New("expected a path, or a URL with kafka://, postgres://, file://, s3://, gs:// or azblob://; " +
			"for a web API or webhooks, start from the source rest or http in the manual")
	}
	d.Records, d.files = cmp.Or(d.Records, fileSample), &fileSet{}
	if _, err := os.Stat(from); err != nil || strings.Contains(from, "://") {
		from, d.files.include = splitPattern(from)
	}
	if d.files.from, err = locationOf(from); err != nil {
		return err
	}
	u, _ := url.Parse(string(d.files.from))
	if _, err := os.Stat(u.Path); u.Scheme == "file" && err != nil {
		return err
	}
	name, _, _ := strings.Cut(path.Base(path.Join(u.Host, u.Path)), ".")
	d.Name = cmp.Or(d.Name, streamName(name))
	return nil
}

// splitPattern separates the elements of a path from the first one with an asterisk on. Directories
// named name=value just before it stay in the pattern, so that they become columns.
func splitPattern(from string) (folder string, include []string) {
	place, query := from, ""
	if i := strings.IndexByte(from, '?'); i >= 0 && strings.Contains(from, "://") {
		place, query = from[:i], from[i:]
	}
	star := strings.IndexByte(place, '*')
	if star < 0 {
		return from, nil
	}
	end := strings.LastIndexByte(place[:star], '/') + 1
	end -= len(partitionFolders.FindString(place[:end]))
	return cmp.Or(place[:end], ".") + query, []string{place[end:]}
}

var partitionFolders = regexp.MustCompile(`([^/=]+=[^/]*/)+$`)

var topicStart = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// setTopic parses a kafka:// URL without its scheme. url.Parse refuses a list of brokers.
func (d *draft) setTopic(rest string) error {
	malformed := errors.New("expected kafka://[USER@]HOST:PORT[,HOST:PORT]/TOPIC[?tls=true&mechanism=NAME]")
	login := ""
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		login, rest = rest[:at], rest[at+1:]
	}
	hosts, rest, _ := strings.Cut(rest, "/")
	topic, query, _ := strings.Cut(rest, "?")
	user, password, hasPassword := strings.Cut(login, ":")
	user, userErr := url.PathUnescape(user)
	password, passwordErr := url.PathUnescape(password)
	options, queryErr := url.ParseQuery(query)
	if hosts == "" || topic == "" || errors.Join(userErr, passwordErr, queryErr) != nil {
		return malformed
	}
	d.topic = &kafkaTopic{user: user, tls: options.Get("tls") == "true", mechanism: strings.ToUpper(options.Get("mechanism"))}
	if !slices.Contains([]string{"", "true", "false"}, options.Get("tls")) ||
		slices.ContainsFunc(slices.Collect(maps.Keys(options)), func(name string) bool { return name != "tls" && name != "mechanism" }) {
		return malformed
	}
	if prefix, ok := strings.CutSuffix(topic, "*"); !ok {
		d.topic.topics = []string{topic}
	} else if topicStart.MatchString(prefix) {
		d.prefix = &topicPrefix{text: prefix, regex: "^" + regexp.QuoteMeta(prefix)}
	} else {
		return errors.New("expected the beginning of the topics' names before the asterisk, as in kafka://HOST:PORT/shop.*")
	}
	for broker := range strings.SplitSeq(hosts, ",") {
		if strings.LastIndexByte(broker, ':') <= strings.LastIndexByte(broker, ']') {
			broker += ":9092"
		}
		d.topic.brokers = append(d.topic.brokers, broker)
	}
	d.Records, d.value = cmp.Or(d.Records, topicSample), jsonObject // until the sample shows otherwise
	if user != "" {
		d.topic.mechanism = cmp.Or(d.topic.mechanism, "PLAIN")
	}
	if hasPassword {
		d.passwords[kafkaPassword] = password
	}
	d.Name = cmp.Or(d.Name, streamName(topic))
	return nil
}

func (d *draft) setDestination(to string) (err error) {
	if d.state, err = locationOf(d.Name + stateSuffix); err != nil {
		return err
	}
	d.raw = d.state.Below("raw")
	switch {
	case d.Iceberg && d.Delta:
		return errors.New("choose one of --iceberg and --delta")
	case d.Iceberg:
		err = d.setCatalog(to)
	case isWeb(to):
		return errors.New("expected a path, a bucket or a postgres:// URL; for an Iceberg catalog, add --iceberg")
	case isPostgres(to) && d.Delta:
		return errors.New("a Delta table needs a directory or a bucket")
	case isPostgres(to):
		d.dsn, err = d.withoutPasswords(to)
	default:
		err = d.setLake(to)
	}
	if err != nil || d.files == nil {
		return err
	}
	for _, output := range []config.Location{d.lake, d.state, d.raw} {
		switch name, inside := relative(d.files.from, output); {
		case inside && name == "":
			return errors.New("the destination must not be the source")
		case inside && !slices.Contains(d.files.exclude, path.Dir(name)):
			d.files.exclude = append(d.files.exclude, patternSyntax.ReplaceAllString(name, `\$0`))
		}
	}
	return nil
}

// stateSuffix ends the name of the folder that has raw and the node's own files.
const stateSuffix = "-twgd"

var patternSyntax = regexp.MustCompile(`[*?[\\]`)

// setLake puts raw beside the lake, where a query over all files of the lake does not meet it.
func (d *draft) setLake(to string) (err error) {
	if d.lake, err = locationOf(to); err != nil {
		return err
	}
	u, _ := url.Parse(string(d.lake))
	if u.Path = strings.TrimSuffix(u.Path, "/"); u.Path == "" {
		if u.Path = "/" + d.Name; d.Delta { // a VACUUM would delete raw within the table
			d.lake = d.lake.Below(d.Name)
		}
	}
	u.Path, u.RawPath = u.Path+stateSuffix, ""
	if d.raw = config.Location(u.String()).Below("raw"); u.Scheme == "file" {
		d.state = config.Location(u.String())
	}
	return nil
}

var errMalformedDSN = errors.New("expected postgres://USER@HOST:PORT/DATABASE; percent-encode special characters")

// withoutPasswords removes the passwords from a Postgres URL, and notes the variables that replace them.
func (d *draft) withoutPasswords(dsn string) (string, error) {
	u, err := url.Parse(dsn)
	if err != nil {
		return "", errMalformedDSN
	}
	query := u.Query()
	if _, given := u.User.Password(); given || query.Has("password") {
		d.passwords[postgresPassword] = ""
	}
	if u.User != nil {
		u.User = url.User(u.User.Username())
	}
	if query.Has("sslpassword") {
		d.passwords["PGSSLPASSWORD"] = ""
	}
	query.Del("password")
	query.Del("sslpassword")
	u.RawQuery = encodeQuery(query)
	return u.String(), nil
}

func encodeQuery(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }

func (d *draft) setRegistry(address string) error {
	if address == "" {
		return nil
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return errors.New("expected http(s)://[USER@]HOST:PORT")
	}
	if password, given := u.User.Password(); given {
		d.passwords[registryPassword] = password
	}
	d.registry.user, u.User = u.User.Username(), nil
	d.registry.url = u.String()
	return nil
}

func isPostgres(address string) bool {
	return strings.HasPrefix(address, "postgres://") || strings.HasPrefix(address, "postgresql://")
}

func isWeb(address string) bool {
	return strings.HasPrefix(address, "http://") || strings.HasPrefix(address, "https://")
}

// storeSchemes are those that objstore accepts or has advice for.
var storeSchemes = []string{"file", "s3", "gs", "azblob", "az", "abfs", "abfss", "wasb", "wasbs"}

// locationOf accepts a path or the URL of a store.
func locationOf(place string) (config.Location, error) {
	if !strings.Contains(place, "://") {
		absolute, err := filepath.Abs(place)
		if err != nil {
			return "", err
		}
		place = (&url.URL{Scheme: "file", Path: absolute}).String()
	}
	return config.Location(place), objstore.Check(place)
}

// relative returns the path of a location within a folder, if it is there.
func relative(folder, l config.Location) (name string, inside bool) {
	outer, outerStore, _ := strings.Cut(folder.Place(), "?")
	inner, innerStore, _ := strings.Cut(l.Place(), "?")
	name, inside = strings.CutPrefix(strings.TrimSuffix(inner, "/")+"/", strings.TrimSuffix(outer, "/")+"/")
	return strings.TrimSuffix(name, "/"), inside && l != "" && outerStore == innerStore
}

var notInName = regexp.MustCompile(`[^a-z0-9]+`)

// streamName makes a name that is valid for a stream, and short enough for a Postgres table.
func streamName(text string) string {
	name := strings.Trim(notInName.ReplaceAllString(strings.ToLower(text), "_"), "_")
	return cmp.Or(name[:min(len(name), 60)], "data")
}
