package servers

import (
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// IcebergVersion is the release of Apache Iceberg that iceberg.pom.xml pins.
const IcebergVersion = "1.12.0"

//go:embed iceberg.pom.xml
var icebergPom []byte

//go:embed iceberg.java
var icebergSource []byte

// IcebergOptions configure a catalog.
type IcebergOptions struct {
	// S3, if set, stores the tables in a new bucket. The catalog then sends the endpoint and the
	// credentials with each table. Otherwise the tables are stored in a directory.
	S3 *S3Server
	// Endpoint, if set, replaces the endpoint of S3 for the catalog and its clients, for example with a proxy's.
	Endpoint string
	// Glue, if set, has the tables. The REST catalog then commits through Glue's own API, and Glue serves it below
	// /iceberg. pyiceberg and Spark use Glue's own API directly.
	Glue *GlueServer
	// JVM has further options for the catalog's JVM.
	JVM []string
}

// IcebergServer is a REST catalog from [Iceberg] or [Nessie]. It needs no authentication.
type IcebergServer struct {
	URL       string
	Warehouse string // file:// or s3:// URL under which the tables are stored

	fileIO  map[string]string // pyiceberg's storage settings, if the catalog's do not suffice
	store   *S3Server
	glue    *GlueServer
	dir     string
	ports   *ports
	process *process
}

// Iceberg starts Apache Iceberg's reference catalog, without namespaces. Close it.
func Iceberg(ctx context.Context, options IcebergOptions) (_ *IcebergServer, err error) {
	classPath, err := installIceberg(ctx)
	if err != nil {
		return nil, err
	}
	s := &IcebergServer{store: options.S3, glue: options.Glue}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if s.dir, err = os.MkdirTemp("", "twgd-iceberg-"); err != nil {
		return nil, err
	}
	if s.ports, err = reservePorts(1); err != nil {
		return nil, err
	}
	s.URL, s.Warehouse = "http://"+loopback(s.ports.numbers[0]), "file://"+s.dir+"/warehouse"
	var storage []string
	if s3 := options.S3; s3 != nil {
		bucket, err := s3.NewBucket(ctx)
		if err != nil {
			return nil, err
		}
		s.Warehouse = "s3://" + bucket + "/warehouse"
		storage = []string{"s3.endpoint=" + cmp.Or(options.Endpoint, s3.Endpoint()), "s3.path-style-access=true", "s3.region=" + s3Region, "client.region=" + s3Region,
			"s3.access-key-id=" + s3.AccessKey(), "s3.secret-access-key=" + s3.SecretKey()}
	}
	var glue []string
	if s.glue != nil {
		glue = []string{"-Dglue.endpoint=" + s.glue.URL(), "-Daws.region=" + MotoRegion, "-Daws.accessKeyId=testing", "-Daws.secretAccessKey=testing"}
		s.glue.serveREST(s.ports.numbers[0])
		s.fileIO = map[string]string{} // Glue sends no storage settings
		for _, setting := range storage {
			key, value, _ := strings.Cut(setting, "=")
			s.fileIO[key] = value
		}
	}
	args := slices.Concat(options.JVM, glue, []string{"-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Daws.disableEc2Metadata=true", "-Dorg.sqlite.tmpdir=" + s.dir,
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", classPath, "org.apache.iceberg.rest.TestCatalog",
		strconv.Itoa(s.ports.numbers[0]), filepath.Join(s.dir, "catalog.db"), s.Warehouse}, storage)
	s.process = &process{name: "the Iceberg catalog", command: func() *exec.Cmd { return exec.Command("java", args...) }, death: syscall.SIGKILL,
		log: filepath.Join(s.dir, "catalog.log"), ready: s.serving, limit: 5 * time.Minute}
	return s, s.Start(ctx)
}

func (s *IcebergServer) serving(ctx context.Context) error {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+"/v1/config", nil)
	response, err := http.DefaultClient.Do(request)
	if err == nil && response.Body.Close() == nil && response.StatusCode != http.StatusOK {
		err = errors.New(response.Status)
	}
	return err
}

// Start starts the catalog again after Kill, with the same address and tables.
func (s *IcebergServer) Start(ctx context.Context) error { return s.process.start(ctx) }

// Kill ends the catalog by SIGKILL.
func (s *IcebergServer) Kill() error { return s.process.stop(syscall.SIGKILL) }

// Close ends the catalog and removes its directory.
func (s *IcebergServer) Close() (err error) {
	if s.process != nil {
		err = s.Kill()
	}
	if s.ports != nil {
		s.ports.release()
	}
	return errors.Join(err, os.RemoveAll(s.dir))
}

// installIceberg returns the catalog's class path.
func installIceberg(ctx context.Context) (string, error) {
	java, err := need("the Iceberg catalog", "java", installJava)
	if err != nil {
		return "", err
	}
	jars, err := installed(ctx, "iceberg-"+IcebergVersion, func(ctx context.Context, dir string) error {
		mvn, err := need("the Iceberg catalog", "mvn", installMaven)
		pom := filepath.Join(dir, "pom.xml")
		if err = errors.Join(err, os.WriteFile(pom, icebergPom, 0o644)); err != nil {
			return err
		}
		return runTool(ctx, nil, mvn, "-q", "-B", "-ntp", "-f", pom, mavenDependency+":copy-dependencies", "-DincludeScope=runtime", "-DoutputDirectory="+dir)
	})
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(icebergSource)
	classes, err := installed(ctx, fmt.Sprintf("iceberg-catalog-%x", sum[:4]), func(ctx context.Context, dir string) error {
		source := filepath.Join(dir, "TestCatalog.java")
		if err := os.WriteFile(source, icebergSource, 0o644); err != nil {
			return err
		}
		// A JRE has the compiler's module but no javac, which would expand the wildcard.
		all, _ := filepath.Glob(jars + "/*.jar")
		path := dir
		for _, jar := range all {
			path += ":" + jar
		}
		return runTool(ctx, nil, java, "-XX:TieredStopAtLevel=1", "-m", "jdk.compiler/com.sun.tools.javac.Main", "-proc:none", "-cp", path, "-d", dir, source)
	})
	return classes + ":" + jars + "/*", err
}

const pyicebergVersion = "0.12.0"

// installIcebergReaders returns a directory with pyiceberg and DuckDB's extensions. pyarrow and DuckDB
// themselves come from the shared environment.
func installIcebergReaders(ctx context.Context) (string, error) {
	python, err := Python(ctx)
	if err != nil {
		return "", err
	}
	reader := []string{"pyiceberg[pyiceberg-core]==" + pyicebergVersion, "pytz"}
	extensions := []string{"--no-deps", "duckdb-extension-iceberg==2.0.0", "duckdb-extension-httpfs==2.0.0"}
	return installed(ctx, pythonCacheName("pyiceberg", slices.Concat(reader, extensions)), func(ctx context.Context, dir string) error {
		target := []string{"--target", dir}
		return errors.Join(pipInstall(ctx, python, slices.Concat(target, reader)), pipInstall(ctx, python, slices.Concat(target, extensions)))
	})
}

const icebergPrelude = `import glob, json
sys.path.append(%[1]q)
def catalog():
    from pyiceberg.catalog import load_catalog
    from pyiceberg.io.pyarrow import PyArrowFileIO
    lake, storage = load_catalog("lake", **json.loads(%[4]q)), json.loads(%[3]q)
    if storage:
        lake._load_file_io = lambda *_, **__: PyArrowFileIO(storage)
    return lake
def duck():
    import duckdb
    db = duckdb.connect(config={"autoinstall_known_extensions": False, "threads": 1})
    db.load_extension("avro")
    for name in "httpfs", "iceberg":
        db.load_extension(glob.glob(%[1]q + f"/**/{name}.duckdb_extension", recursive=True)[0])
    db.sql("set TimeZone = 'UTC'")
    db.sql("attach '' as lake (type iceberg, endpoint '%[2]s', authorization_type 'none')")
    return db
`

// Python is like PythonJSON, for a script that reads the catalog's tables. In it, catalog() returns a
// pyiceberg catalog, and duck() a DuckDB connection with the catalog attached as lake.
func (s *IcebergServer) Python(ctx context.Context, script string, in, out any, args ...string) error {
	prelude, err := s.prelude(ctx)
	if err != nil {
		return err
	}
	return PythonJSON(ctx, prelude+script, in, out, args...)
}

// PythonCommand is like Python, for a script that keeps running. Start it with [Spawn].
func (s *IcebergServer) PythonCommand(ctx context.Context, script string, args ...string) (*exec.Cmd, error) {
	prelude, err := s.prelude(ctx)
	if err != nil {
		return nil, err
	}
	interpreter, err := Python(ctx)
	return pythonCommand(ctx, interpreter, nil, prelude+script, args...), err
}

func (s *IcebergServer) prelude(ctx context.Context) (string, error) {
	dir, err := installIcebergReaders(ctx)
	properties, boto := map[string]string{"type": "rest", "uri": s.URL}, ""
	if s.glue != nil {
		properties, boto = s.glueProperties(), s.glue.botoPrelude()
	}
	storage, _ := json.Marshal(s.fileIO)      // cannot fail
	connection, _ := json.Marshal(properties) // cannot fail
	return fmt.Sprintf(icebergPrelude, dir, s.URL, storage, connection) + boto, err
}
