package parquet

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stream-arrow/twgd/internal/client/awsapi"
	"github.com/stream-arrow/twgd/internal/client/glue"
	"github.com/stream-arrow/twgd/internal/record"
	"github.com/stream-arrow/twgd/pipeline/codec/column"
	"github.com/stream-arrow/twgd/sinks"
	"github.com/stream-arrow/twgd/sinks/internal/filesink"
	released "github.com/stream-arrow/twgd/sinks/internal/glue"
	"github.com/stream-arrow/twgd/sinks/internal/metacol"
)

// fakeGlue is the database sales with at most one table. Unlike moto, it enforces table versions, the
// size of a batch, and the names of types.
type fakeGlue struct {
	url string

	mu         sync.Mutex
	table      *fakeTable
	version    int
	created    int
	partitions map[string]string // locations by values
	calls      []string
	before     func(operation string) (errorCode string)
	batchError string // for the last partition of each batch
}

type fakeColumn struct{ Name, Type, Comment string }

type fakeTable struct {
	Name, Description string
	PartitionKeys     []fakeColumn
	StorageDescriptor struct {
		Location   string
		Columns    []fakeColumn
		SerdeInfo  struct{ SerializationLibrary string }
		Compressed bool
	}
	VersionID  string `json:"VersionId,omitempty"`
	CreateTime int    `json:",omitempty"`
}

type fakeRequest struct {
	Name, DatabaseName string
	VersionID          string `json:"VersionId"`
	TableInput         *fakeTable
	PartitionInputList []struct {
		Values            []string
		StorageDescriptor struct{ Location string }
	}
}

func newFakeGlue(t *testing.T) *fakeGlue {
	for name, value := range map[string]string{"AWS_EC2_METADATA_DISABLED": "true", "AWS_CONFIG_FILE": os.DevNull, "AWS_PROFILE": "",
		"AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"} {
		t.Setenv(name, value)
	}
	g := new(fakeGlue)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in fakeRequest
		if err := json.NewDecoder(r.Body).Decode(&in); err != nil || !strings.Contains(r.Header.Get("Authorization"), "/eu-north-1/glue/") {
			t.Errorf("invalid request: %v, %v", r.Header, err)
		}
		g.mu.Lock()
		defer g.mu.Unlock()
		reply, code := g.serve(strings.TrimPrefix(r.Header.Get("X-Amz-Target"), "AWSGlue."), in)
		if code != "" {
			w.WriteHeader(http.StatusBadRequest)
			reply = map[string]any{"__type": code}
		}
		json.NewEncoder(w).Encode(reply)
	}))
	t.Cleanup(server.Close)
	g.url = server.URL
	return g
}

var validType = regexp.MustCompile(`^((array|map|struct)<|\w+:|[,>]|boolean|int|bigint|float|double|string|binary|date|timestamp|decimal\(\d+,\d+\))+$`)

func (g *fakeGlue) serve(operation string, in fakeRequest) (reply map[string]any, errorCode string) {
	if g.calls = append(g.calls, operation); g.before != nil {
		errorCode = g.before(operation)
	}
	input := in.TableInput
	switch {
	case errorCode != "":
		return nil, errorCode
	case operation == "GetDatabase" && in.Name == "sales":
		return nil, ""
	case in.DatabaseName != "sales" || g.table == nil && operation != "CreateTable":
		return nil, "EntityNotFoundException"
	case operation == "GetTable":
		table := *g.table
		table.VersionID, table.CreateTime = strconv.Itoa(g.version), g.created
		return map[string]any{"Table": table}, ""
	case operation == "BatchCreatePartition" && len(in.PartitionInputList) <= 100:
		return map[string]any{"Errors": g.addPartitions(in)}, ""
	case input == nil || input.VersionID != "" || input.CreateTime != 0 ||
		slices.ContainsFunc(input.StorageDescriptor.Columns, func(c fakeColumn) bool { return !validType.MatchString(c.Type) }):
		return nil, "InvalidInputException"
	case operation == "CreateTable" && g.table != nil:
		return nil, "AlreadyExistsException"
	case operation == "CreateTable":
		g.created, g.partitions = g.created+1, map[string]string{}
	case in.VersionID != "" && in.VersionID != strconv.Itoa(g.version):
		return nil, "ConcurrentModificationException"
	}
	g.table, g.version = input, g.version+1
	return nil, ""
}

func (g *fakeGlue) addPartitions(in fakeRequest) (failed []map[string]any) {
	for i, p := range in.PartitionInputList {
		key, code := strings.Join(p.Values, " "), "AlreadyExistsException"
		if g.batchError != "" && i == len(in.PartitionInputList)-1 {
			code = g.batchError
		} else if g.partitions[key] == "" {
			g.partitions[key] = p.StorageDescriptor.Location
			continue
		}
		failed = append(failed, map[string]any{"PartitionValues": p.Values, "ErrorDetail": map[string]string{"ErrorCode": code}})
	}
	return failed
}

// with calls f while no request is served.
func (g *fakeGlue) with(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

// expect checks the columns after the metadata, the days of January 1970 that are registered, and the
// calls since the last check.
func (g *fakeGlue) expect(t *testing.T, columns, days, calls string) {
	t.Helper()
	g.mu.Lock()
	defer g.mu.Unlock()
	same(t, "columns", g.table.StorageDescriptor.Columns[5:], columns)
	same(t, "partitions", strings.ReplaceAll(strings.Join(slices.Sorted(maps.Keys(g.partitions)), ""), "1970-01-0", ""), days)
	same(t, "calls", strings.Join(g.calls, " "), calls)
	g.calls = nil
}

// glueLake is a typed sink with a catalog.
type glueLake struct {
	*dayLake
	shape *column.Shape
	next  int64
	log   strings.Builder
}

func newGlueLake(t *testing.T, g *fakeGlue) *glueLake {
	l := &glueLake{shape: new(column.Shape)}
	l.dayLake = newDayLake(t, Options{Typed: true, KeyOnly: true, Log: slog.New(slog.NewTextHandler(&l.log, nil))})
	l.restart(g, "sales", true)
	l.grow("n")
	return l
}

func (l *glueLake) restart(g *fakeGlue, database string, manage bool) {
	l.useGlue(glue.Config{Database: database, Table: "{topic}", Manage: manage, AWS: awsapi.Config{Endpoint: g.url}},
		&url.URL{Scheme: "s3", Host: "bucket", Path: "/lake/", RawQuery: "region=eu-north-1"})
}

func (l *glueLake) grow(names string) { l.shape, _ = l.shape.Grow(longFields(names), column.Rules{}) }

// send commits a record for each day, and checks that a failed commit stores no file.
func (l *glueLake) send(days string) error {
	b := onDays(l.next, days)
	b.Values = (&filler{Rand: rand.New(rand.NewPCG(1, 1))}).rows(l.shape, len(days))
	err := l.write(b)
	if err == nil {
		l.next = b.Span.To
	}
	set, fault := l.Coverage(l.t.Context(), partition)
	same(l.t, "covered offsets", fmt.Sprint(set.Len(), fault), fmt.Sprint(l.next, nil))
	return err
}

const ordersLocation = "s3://bucket/lake/orders/orders~01020304/"

func TestGlueTableIsCreatedAndEvolved(t *testing.T) {
	g := newFakeGlue(t)
	l := newGlueLake(t, g)
	noError(t, l.send("12"))
	g.expect(t, "[{n bigint }]", "12", "GetTable CreateTable GetTable BatchCreatePartition")
	same(t, "locations", []string{g.table.StorageDescriptor.Location, g.partitions["1970-01-02"]}, "["+ordersLocation+" "+ordersLocation+"dt=1970-01-02/]")
	noError(t, l.send("21"))
	g.expect(t, "[{n bigint }]", "12", "")

	g.before = func(operation string) string { // another client changes the table between read and update
		if operation == "UpdateTable" {
			storage := &g.table.StorageDescriptor
			storage.Columns[5] = fakeColumn{"n", "int", "count"}
			storage.Columns, storage.Compressed = append(storage.Columns, fakeColumn{Name: "theirs", Type: "date"}), true
			g.table.Description, g.version, g.before = "orders", g.version+1, nil
		}
		return ""
	}
	l.grow("More")
	noError(t, l.send("3"))
	g.expect(t, "[{n bigint count} {theirs date } {more bigint }]", "123", "GetTable UpdateTable GetTable UpdateTable BatchCreatePartition")
	same(t, "other attributes", fmt.Sprint(g.table.Description, g.table.StorageDescriptor.Compressed), "orderstrue")
}

func TestGlueGetsExistingPartitions(t *testing.T) {
	g := newFakeGlue(t)
	l := newGlueLake(t, g)
	noError(t, l.send("12"))
	g.with(func() { delete(g.partitions, "1970-01-01"); g.calls = nil })
	l.restart(g, "sales", true)
	noError(t, l.send("3"))
	g.expect(t, "[{n bigint }]", "123", "GetTable BatchCreatePartition")

	g.with(func() { g.table = nil })
	if err := l.send("4"); err == nil || sinks.KindOf(err) != sinks.Retry {
		t.Errorf("a deleted table gives %v, want a retry", err)
	}
	noError(t, l.send("4"))
	g.expect(t, "[{n bigint }]", "1234", "BatchCreatePartition GetTable CreateTable GetTable BatchCreatePartition")

	many := make([]filesink.Period, 250)
	for i := range many {
		many[i] = filesink.Period(i)
	}
	layout, err := l.newLayout(l.shape, metacol.Layout{Omit: metacol.KeyOnly})
	noError(t, err)
	noError(t, l.register(t.Context(), partition, layout, many))
	same(t, "partitions", len(g.partitions), "250")
}

func TestGlueErrors(t *testing.T) {
	g := newFakeGlue(t)
	l := newGlueLake(t, g)
	for code, kind := range map[string]sinks.Kind{"ThrottlingException": sinks.Retry, "InternalServiceException": sinks.Retry,
		"ConcurrentModificationException": sinks.Retry, "AccessDeniedException": sinks.Blocked, "ResourceNumberLimitExceededException": sinks.Blocked} {
		for _, fail := range []func(){
			func() { g.before, g.batchError = func(string) string { return code }, "" },
			func() { g.before, g.batchError = nil, code },
		} {
			g.with(fail)
			if err := l.send("12"); err == nil || sinks.KindOf(err) != kind || !strings.Contains(err.Error(), code) {
				t.Errorf("%s gives %v, want %v", code, err, kind)
			}
		}
	}
	g.with(func() { g.batchError = "" })
	noError(t, l.send("12"))
	noError(t, l.CheckAccess(t.Context()))

	l.restart(g, "misspelled", true)
	expectBlocked(t, l.send("3"), "Glue database misspelled: it does not exist")
	expectBlocked(t, l.CheckAccess(t.Context()), "Glue database misspelled: it does not exist")
}

func TestGlueTableThatDoesNotFit(t *testing.T) {
	g := newFakeGlue(t)
	for want, edit := range map[string]func(*fakeTable){
		"column n is string in the table and bigint in the files": func(t *fakeTable) { t.StorageDescriptor.Columns[5].Type = "string" },
		`n has the invalid type "array<"`:                         func(t *fakeTable) { t.StorageDescriptor.Columns[5].Type = "array<" },
		"add {topic_id} to glue.table":                            func(t *fakeTable) { t.StorageDescriptor.Location += "old" },
		"not a Parquet table":                                     func(t *fakeTable) { t.StorageDescriptor.SerdeInfo.SerializationLibrary = "" },
		"it is partitioned by [day]":                              func(t *fakeTable) { t.PartitionKeys[0].Name = "day" },
	} {
		g.with(func() { g.table = nil })
		l := newGlueLake(t, g)
		noError(t, l.send("1"))
		g.with(func() { edit(g.table); g.calls = nil })
		l.grow("more")
		expectBlocked(t, l.send("2"), want)
		same(t, "calls", g.calls, "[GetTable]")
	}
}

func TestUnmanagedGlueTable(t *testing.T) {
	g := newFakeGlue(t)
	l := newGlueLake(t, g)
	l.restart(g, "sales", false)
	expectBlocked(t, l.send("1"), "create it with the location "+ordersLocation)
	l.restart(g, "sales", true)
	noError(t, l.send("1"))

	l.restart(g, "sales", false)
	l.grow("more")
	g.with(func() { g.table.StorageDescriptor.Columns[5].Type, g.calls = "int", nil })
	expectBlocked(t, l.send("2"), "column n is int in the table and bigint in the files")
	g.with(func() { g.table.StorageDescriptor.Columns[5].Type = "bigint" })
	noError(t, l.send("2"))
	g.expect(t, "[{n bigint }]", "12", "GetTable GetTable BatchCreatePartition")
	if !strings.Contains(l.log.String(), "columns=[more]") {
		t.Errorf("no warning names the missing column:\n%s", &l.log)
	}
}

func TestGlueWithoutPartitioning(t *testing.T) {
	g, b := newFakeGlue(t), openFaulty(t, memURL(t))
	l := &glueLake{dayLake: &dayLake{newSink(t, b, Options{}), t, b}}
	l.restart(g, "sales", true)
	noError(t, l.write(rowsOf(partition, 0, 1, record.Record{})))
	same(t, "table", fmt.Sprintln(g.calls, g.table.PartitionKeys, g.table.StorageDescriptor.Columns[9:]),
		"[GetTable CreateTable GetTable] [] [{__kafka_headers array<struct<key:string,value:binary>> } {__kafka_key binary } {__kafka_value binary }]\n")
}

func TestConfigCheck(t *testing.T) {
	const bucket = "s3://bucket"
	for want, c := range map[string]Config{
		"":                  {To: bucket, PartitionBy: "day", Glue: released.Config{Database: "d"}},
		"types":             {To: bucket, PartitionBy: "day", Types: "native"},
		"types ":            {To: bucket, Types: "native", Glue: released.Config{Database: "d"}},
		"glue":              {To: "file:///lake", Glue: released.Config{Database: "d"}},
		"glue.use_types":    {To: bucket, Rows: "bytes", Glue: released.Config{Database: "d", UseTypes: true}},
		"glue.use_types ":   {To: bucket, Rows: "typed", Glue: released.Config{Database: "d", Table: "t_{topic_id}", UseTypes: true}},
		"glue.database":     {To: bucket, Glue: released.Config{Table: "orders", Manage: true}},
		"glue.aws.endpoint": {To: bucket, Glue: released.Config{Database: "d", AWS: awsapi.Config{Endpoint: "https://user@host"}}},
	} {
		got := ""
		c.Check(func(key, _, _ string) { got += key })
		same(t, "reported keys", got, strings.TrimSpace(want))
	}
}
