package servers

import (
	"context"
	_ "embed"
	"errors"
	"os"
	"path/filepath"
)

// FlinkVersion is as pinned in flink.pom.xml.
const FlinkVersion = "2.1.1"

var (
	//go:embed flink.pom.xml
	flinkPom []byte
	//go:embed flink.java
	flinkMain []byte
)

// FlinkArguments installs Flink with its Kafka and Iceberg connectors, and returns the arguments for a JVM that runs
// the scripts 0.sql, 1.sql and so on as they appear in dir. Statements are separated by a semicolon and a line
// break, and the last one is an INSERT. The JVM cancels the previous job, and prints "submitted" and the script's name.
func FlinkArguments(ctx context.Context, dir string) ([]string, error) {
	lib, err := installJars(ctx, "Flink", "flink-s3-"+FlinkVersion, flinkPom)
	main := filepath.Join(dir, "Jobs.java")
	return []string{"-Xmx1g", "-XX:+UseParallelGC", "-Daws.disableEc2Metadata=true", "-Djava.io.tmpdir=" + dir,
		"--add-opens=java.base/java.util=ALL-UNNAMED", "--add-opens=java.base/java.lang=ALL-UNNAMED", "--add-opens=java.base/java.nio=ALL-UNNAMED",
		"-cp", lib + "/*", main, dir}, errors.Join(err, os.WriteFile(main, flinkMain, 0o644))
}
