package servers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// SparkVersions are the releases of Apache Spark that the tests use.
var SparkVersions = []string{"3.5.10", "4.3.0"}

// sparkSession starts a local session on loopback. It changes no setting that affects reading.
const sparkSession = `from pyspark.sql import SparkSession
spark = (SparkSession.builder.master("local[1]").config("spark.ui.enabled", "false").config("spark.driver.host", "127.0.0.1")
    .config("spark.driver.extraJavaOptions", "-XX:+UseSerialGC -XX:TieredStopAtLevel=1").getOrCreate())
`

// Spark runs a PySpark script with a session in the variable spark and the arguments in
// sys.argv[1:]. It installs that version of Spark on first use.
func Spark(ctx context.Context, version, script string, args ...string) error {
	return runSpark(ctx, version, nil, script, args...)
}

func runSpark(ctx context.Context, version string, env []string, script string, args ...string) error {
	python, err := installSpark(ctx, version)
	if err != nil {
		return err
	}
	if strings.HasPrefix(version, "3.") {
		// Spark 3 supports no Java after 17.
		javaHome, err := olderJava(ctx, "17")
		if err != nil {
			return err
		}
		env = append(env, "JAVA_HOME="+javaHome)
	}
	dir, err := os.MkdirTemp("", "twgd-spark-")
	if err != nil {
		return fmt.Errorf("create Spark's directory: %w", err)
	}
	defer os.RemoveAll(dir)
	// Java's stack traces are long, so the script's last output is the messages alone.
	const brief = `import sys
sys.excepthook = lambda _, e, __: print(*(l for l in repr(e).splitlines() + str(e).splitlines() if not l.startswith("\t")), file=sys.stderr)
`
	path := filepath.Join(dir, "job.py")
	if err := os.WriteFile(path, []byte("import os\nos.environ.pop('SPARK_HOME', None)\n"+brief+sparkSession+script), 0o600); err != nil {
		return fmt.Errorf("write Spark's script: %w", err)
	}
	env = append(append(env, pythonEnv(python)...), "SPARK_LOCAL_IP=127.0.0.1", "SPARK_LOCAL_DIRS="+dir, "SPARK_CONF_DIR="+dir, "PYSPARK_PYTHON="+python)
	return runTool(ctx, env, python, append([]string{"-I", path}, args...)...)
}

// installSpark returns a Python interpreter that has pyspark.
func installSpark(ctx context.Context, version string) (interpreter string, err error) {
	if _, err := need("Spark", "java", installJava); err != nil {
		return "", err
	}
	return pythonEnvironment(ctx, "spark", "--no-cache-dir", "--no-compile", "pyspark=="+version)
}
