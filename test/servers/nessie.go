package servers

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// NessieVersion is the newest release whose server is published as a Maven artifact.
const NessieVersion = "0.99.0"

// Nessie starts Project Nessie as an Iceberg REST catalog, with its tables in a new bucket. Close it.
//
// Nessie shows only the current snapshot of a table, and keeps the earlier ones in its own commits: the
// name "table@main#HASH" reads the table as of the commit in its property nessie.commit.id. It sends the
// endpoint of the bucket but no credentials, so twgd needs [S3Server.Env]. Kill discards all tables.
// DuckDB is not set up for it.
func Nessie(ctx context.Context, s3 *S3Server) (_ *IcebergServer, err error) {
	javaHome, err := olderJava(ctx, "21")
	if err != nil {
		return nil, err
	}
	jar, err := installNessie(ctx)
	if err != nil {
		return nil, err
	}
	bucket, err := s3.NewBucket(ctx)
	if err != nil {
		return nil, err
	}
	s := &IcebergServer{Warehouse: "s3://" + bucket + "/", fileIO: map[string]string{"s3.endpoint": s3.Endpoint(), "s3.region": s3Region,
		"s3.access-key-id": s3.AccessKey(), "s3.secret-access-key": s3.SecretKey()}}
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close())
		}
	}()
	if s.dir, err = os.MkdirTemp("", "twgd-nessie-"); err != nil {
		return nil, err
	}
	if s.ports, err = reservePorts(2); err != nil {
		return nil, err
	}
	s.URL = "http://" + loopback(s.ports.numbers[0]) + "/iceberg"
	const storage = "-Dnessie.catalog.service.s3.default-options."
	args := []string{"-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=" + s.dir, "-Daws.disableEc2Metadata=true",
		"-Dquarkus.http.host=127.0.0.1", "-Dquarkus.http.port=" + strconv.Itoa(s.ports.numbers[0]),
		"-Dquarkus.management.host=127.0.0.1", "-Dquarkus.management.port=" + strconv.Itoa(s.ports.numbers[1]),
		"-Dquarkus.otel.sdk.disabled=true", "-Dquarkus.http.access-log.enabled=false",
		"-Dnessie.catalog.default-warehouse=w", "-Dnessie.catalog.warehouses.w.location=" + s.Warehouse,
		storage + "endpoint=" + s3.Endpoint(), storage + "region=" + s3Region, storage + "path-style-access=true",
		storage + "request-signing-enabled=false", // Spark cannot reach the signer of this release
		storage + "access-key=urn:nessie-secret:quarkus:keys", "-Dkeys.name=" + s3.AccessKey(), "-Dkeys.secret=" + s3.SecretKey(),
		"-jar", jar}
	s.process = &process{name: "Nessie", command: func() *exec.Cmd { return exec.Command(filepath.Join(javaHome, "bin", "java"), args...) }, death: syscall.SIGKILL,
		log: filepath.Join(s.dir, "nessie.log"), ready: s.serving, limit: 5 * time.Minute}
	return s, s.Start(ctx)
}

// installNessie returns the server's jar.
func installNessie(ctx context.Context) (string, error) {
	dir, err := installed(ctx, "nessie-"+NessieVersion, func(ctx context.Context, dir string) error {
		mvn, err := need("Nessie", "mvn", installMaven)
		if err != nil {
			return err
		}
		return runTool(ctx, nil, mvn, "-q", "-B", "-ntp", mavenDependency+":copy",
			"-Dartifact=org.projectnessie.nessie:nessie-quarkus:"+NessieVersion+":jar:runner", "-DoutputDirectory="+dir)
	})
	return filepath.Join(dir, "nessie-quarkus-"+NessieVersion+"-runner.jar"), err
}
