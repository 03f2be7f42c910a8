package servers

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"
)

const debeziumVersion = "3.6.0.Final" // as pinned in debezium.pom.xml

var (
	//go:embed debezium.pom.xml
	debeziumPom []byte
	//go:embed debezium-avro.pom.xml
	avroDebeziumPom []byte
	//go:embed debezium.java
	debeziumMain []byte
)

// installDebezium returns the folder with the jars of the embedded engine and the PostgreSQL connector.
func installDebezium(ctx context.Context) (lib string, err error) {
	return installJars(ctx, "Debezium", "debezium-"+debeziumVersion, debeziumPom)
}

// DebeziumServer is Debezium's PostgreSQL connector with default settings. It sends a snapshot and
// all later changes to the topics <prefix>.<schema>.<table>, by default as Connect's JsonConverter writes them.
// Their headers are those of Connect's default converter.
type DebeziumServer struct {
	dir     string
	process *process
}

// Debezium captures a database whose server has wal_level=logical, and returns once it streams
// changes. settings are further lines of the connector's properties. Close it.
func Debezium(ctx context.Context, dsn string, brokers []string, prefix string, settings ...string) (*DebeziumServer, error) {
	name, project := "debezium-", debeziumPom
	if slices.Contains(settings, avroConverter) {
		name, project = "debezium-avro-", avroDebeziumPom
	}
	lib, err := installJars(ctx, "Debezium", name+debeziumVersion, project)
	if err != nil {
		return nil, err
	}
	db, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	s := &DebeziumServer{}
	if s.dir, err = os.MkdirTemp("", "twgd-debezium-"); err != nil {
		return nil, err
	}
	properties := fmt.Appendf(nil, `name=capture
connector.class=io.debezium.connector.postgresql.PostgresConnector
offset.storage=org.apache.kafka.connect.storage.MemoryOffsetBackingStore
plugin.name=pgoutput
database.hostname=%s
database.port=%d
database.user=%s
database.password=%s
database.dbname=%s
slot.name=%[5]s
topic.prefix=%s
%s
`, db.Host, db.Port, db.User, db.Password, db.Database, prefix, strings.Join(settings, "\n"))
	s.process = &process{name: "Debezium", death: syscall.SIGKILL, log: filepath.Join(s.dir, "debezium.log"), limit: 20 * time.Minute,
		ready: func(ctx context.Context) error { return streaming(ctx, db) },
		command: func() *exec.Cmd {
			cmd := exec.Command("java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-cp", lib+"/*",
				"Capture.java", "capture.properties", strings.Join(brokers, ","))
			cmd.Dir = s.dir
			return cmd
		}}
	err = errors.Join(os.WriteFile(filepath.Join(s.dir, "capture.properties"), properties, 0o600),
		os.WriteFile(filepath.Join(s.dir, "Capture.java"), debeziumMain, 0o600))
	if err == nil {
		err = s.process.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// AvroSettings returns the settings with which Debezium writes Avro, in Confluent's framing, by Apicurio's converter.
func (s *RegistryServer) AvroSettings() []string {
	const option = "converter.apicurio.registry."
	return []string{avroConverter, option + "url=" + strings.TrimSuffix(s.URL(), "ccompat/v6") + "registry/v2", option + "auto-register=true",
		option + "as-confluent=true", option + "headers.enabled=false", option + "use-id=contentId", "schema.name.adjustment.mode=avro"}
}

const (
	avroConverterClass = "io.apicurio.registry.utils.converter.AvroConverter"
	avroConverter      = "converter=" + avroConverterClass
)

// streaming returns nil if the database has a replication connection that sends changes.
func streaming(ctx context.Context, db *pgx.ConnConfig) error {
	conn, err := pgx.ConnectConfig(ctx, db)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	return conn.QueryRow(ctx, `SELECT 1 FROM pg_replication_slots s JOIN pg_stat_replication r ON r.pid = s.active_pid
		WHERE s.slot_name = current_database() AND r.state = 'streaming'`).Scan(new(int))
}

// PID returns the id of the connector's process.
func (s *DebeziumServer) PID() int { return s.process.pid() }

// Close ends the connector. Its replication slot stays.
func (s *DebeziumServer) Close() error {
	return errors.Join(s.process.stop(syscall.SIGKILL), os.RemoveAll(s.dir))
}
