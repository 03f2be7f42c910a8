package servers

import (
	"context"
	"path/filepath"
	"strings"
)

const (
	deltaSharingVersion = "1.4.2"
	deltalakeVersion    = "1.8.0"
)

// DeltaPython is like PythonJSON, for a script that imports delta_sharing, which is the official
// Delta Sharing client, or deltalake. It installs them on first use.
func DeltaPython(ctx context.Context, script string, in, out any, args ...string) error {
	python, err := installDeltaSharing(ctx)
	if err != nil {
		return err
	}
	return runPythonJSON(ctx, python, []string{"AWS_EC2_METADATA_DISABLED=true", "no_proxy=127.0.0.1"}, script, in, out, args...)
}

// installDeltaSharing makes an environment of its own, because the client needs an older pyarrow.
func installDeltaSharing(ctx context.Context) (interpreter string, err error) {
	return pythonEnvironment(ctx, "delta-sharing", "delta-sharing=="+deltaSharingVersion, "deltalake=="+deltalakeVersion)
}

// DeltaSpark is like [Spark], with Delta Lake's extension. It installs that on first use.
func DeltaSpark(ctx context.Context, script string, args ...string) error {
	return deltaSpark(ctx, "", nil, script, args...)
}

// DeltaSparkStreaming is DeltaSpark with the Kafka source, and with the JVM's optimizing compiler, for measurements.
func DeltaSparkStreaming(ctx context.Context, script string, args ...string) error {
	kafka, err := mavenJars(ctx, "spark-kafka-"+deltaSparkVersion, "org.apache.spark:spark-sql-kafka-0-10_2.12:"+deltaSparkVersion,
		"org.apache.spark:spark-token-provider-kafka-0-10_2.12:"+deltaSparkVersion, "org.apache.kafka:kafka-clients:3.4.1", "org.apache.commons:commons-pool2:2.11.1")
	if err != nil {
		return err
	}
	return deltaSpark(ctx, " --driver-java-options -XX:+UseParallelGC --driver-memory 2g", []string{kafka}, script, args...)
}

const deltaSparkVersion = "3.5.10"

// mavenJars returns the class path of some artifacts, without their dependencies.
func mavenJars(ctx context.Context, name string, artifacts ...string) (string, error) {
	dir, err := installed(ctx, name, func(ctx context.Context, dir string) error {
		mvn, err := need("Delta Lake for Spark", "mvn", installMaven)
		for _, artifact := range artifacts {
			if err == nil {
				err = runTool(ctx, nil, mvn, "-q", "-B", "-ntp", mavenDependency+":copy", "-Dartifact="+artifact, "-DoutputDirectory="+dir)
			}
		}
		return err
	})
	return filepath.Join(dir, "*"), err
}

func deltaSpark(ctx context.Context, options string, classes []string, script string, args ...string) error {
	const delta = "3.3.2"
	jars, err := mavenJars(ctx, "delta-spark-"+delta, "io.delta:delta-spark_2.12:"+delta, "io.delta:delta-storage:"+delta)
	if err != nil {
		return err
	}
	submit := "PYSPARK_SUBMIT_ARGS=--driver-class-path '" + strings.Join(append(classes, jars), ":") + "'" + options +
		" --conf spark.sql.extensions=io.delta.sql.DeltaSparkSessionExtension" +
		" --conf spark.sql.catalog.spark_catalog=org.apache.spark.sql.delta.catalog.DeltaCatalog" +
		" --conf spark.sql.shuffle.partitions=1 --conf spark.databricks.delta.snapshotPartitions=1 pyspark-shell"
	return runSpark(ctx, deltaSparkVersion, []string{submit}, script, args...)
}
