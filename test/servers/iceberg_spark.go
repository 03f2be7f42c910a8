package servers

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
)

// Iceberg's Spark runtime is built for one minor version of Spark.
const icebergSpark, icebergSparkRuntime = "3.5.10", "iceberg-spark-runtime-3.5_2.12"

// Spark is like the function [Spark], with this catalog configured under the name lake. On Glue, the tables must be in S3.
func (s *IcebergServer) Spark(ctx context.Context, script string, args ...string) error {
	classPath, err := installIcebergJar(ctx, icebergSparkRuntime)
	if err != nil {
		return err
	}
	settings := []string{
		"extensions=org.apache.iceberg.spark.extensions.IcebergSparkSessionExtensions", "catalog.lake=org.apache.iceberg.spark.SparkCatalog",
		"catalog.lake.cache-enabled=false", "defaultCatalog=lake",
		"session.timeZone=UTC", "shuffle.partitions=1",
	}
	properties, env := map[string]string{"type": "rest", "uri": s.URL}, []string{"AWS_EC2_METADATA_DISABLED=true"}
	if s.glue != nil {
		properties, env = s.glueProperties(), s.glue.Env()
	}
	for key, value := range properties {
		settings = append(settings, "catalog.lake."+key+"="+value)
	}
	if strings.HasPrefix(s.Warehouse, "s3://") {
		bundle, err := installIcebergJar(ctx, "iceberg-aws-bundle")
		if err != nil {
			return err
		}
		classPath += ":" + bundle
		settings = append(settings, "catalog.lake.io-impl=org.apache.iceberg.aws.s3.S3FileIO", "catalog.lake.s3.path-style-access=true", "catalog.lake.client.region="+s3Region)
		for key, value := range s.fileIO {
			settings = append(settings, "catalog.lake."+key+"="+value)
		}
	}
	submit := fmt.Sprintf("PYSPARK_SUBMIT_ARGS=--driver-class-path '%s'", classPath)
	for _, setting := range settings {
		submit += " --conf spark.sql." + setting
	}
	return runSpark(ctx, icebergSpark, append(env, submit+" pyspark-shell"), script, args...)
}

// installIcebergJar returns the file of one of Iceberg's Maven artifacts.
func installIcebergJar(ctx context.Context, artifact string) (string, error) {
	name := artifact + "-" + IcebergVersion
	dir, err := installed(ctx, name, func(ctx context.Context, dir string) error {
		mvn, err := need("Iceberg's Spark runtime", "mvn", installMaven)
		if err != nil {
			return err
		}
		return runTool(ctx, nil, mvn, "-q", "-B", "-ntp", mavenDependency+":copy",
			"-Dartifact=org.apache.iceberg:"+artifact+":"+IcebergVersion, "-DoutputDirectory="+dir)
	})
	return filepath.Join(dir, name+".jar"), err
}
