package servers

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
)

// Serializers is a Maven project with the Kafka serializers of a schema registry.
type Serializers string

// The serializers of AWS and of Apicurio.
var (
	//go:embed glue-serde.pom.xml
	GlueSerializers Serializers
	//go:embed apicurio-serde.pom.xml
	ApicurioSerializers Serializers
)

// Run runs a Java source file with the serializers on its class path. It installs them on first use.
func (s Serializers) Run(ctx context.Context, env []string, source string, args ...string) error {
	mvn, err := need("the serializers", "mvn", installMaven)
	if err != nil {
		return err
	}
	dir, err := installed(ctx, fmt.Sprintf("serializers-%.4x", sha256.Sum256([]byte(s))), func(ctx context.Context, dir string) error {
		pom := filepath.Join(dir, "pom.xml")
		if err := os.WriteFile(pom, []byte(s), 0o644); err != nil {
			return err
		}
		return runTool(ctx, nil, mvn, "-q", "-B", "-ntp", "-f", pom, mavenDependency+":copy-dependencies", "-DoutputDirectory="+dir)
	})
	if err != nil {
		return err
	}
	return runTool(ctx, env, "java", append([]string{"-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(dir, "*"), source}, args...)...)
}

const grpcioToolsVersion = "1.86.1"

// ProtobufPython is like PythonJSON, for a script that uses protoc or Confluent's Protobuf serializer.
func ProtobufPython(ctx context.Context, script string, in, out any, args ...string) error {
	dir, err := installProtobuf(ctx)
	if err != nil {
		return err
	}
	return PythonJSON(ctx, fmt.Sprintf("sys.path.append(%q)\n", dir)+script, in, out, args...)
}

func installProtobuf(ctx context.Context) (string, error) {
	return pythonLibrary(ctx, "grpcio-tools", "--no-compile", "grpcio-tools=="+grpcioToolsVersion, "googleapis-common-protos==1.76.1")
}
