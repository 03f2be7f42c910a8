package servers

import (
	"archive/zip"
	"bytes"
	"context"
	_ "embed"
	"errors"
	"io"
	"os"
	"path/filepath"
)

const debeziumMySQLVersion = "3.7.1.Final" // as pinned in connect-mysql.pom.xml

//go:embed connect-mysql.pom.xml
var connectMySQLPom []byte

// ConnectMySQL starts a worker that has Debezium's MySQL connector and transforms, and Apicurio's Avro converter. It
// runs no connector yet. Close it.
func ConnectMySQL(ctx context.Context, brokers []string) (*ConnectWorker, error) {
	runtime, err := installConnectRuntime(ctx)
	if err != nil {
		return nil, err
	}
	plugin, err := installMySQLPlugin(ctx)
	if err != nil {
		return nil, err
	}
	return startWorker(ctx, brokers, runtime, map[string]string{"mysql": plugin})
}

// installMySQLPlugin returns the plugin's folder. Apicurio's converter is older than the manifests by which a worker
// finds converters, so the folder has one more jar, with its manifest.
func installMySQLPlugin(ctx context.Context) (string, error) {
	lib, err := installJars(ctx, "Kafka Connect", "connect-debezium-mysql-"+debeziumMySQLVersion, connectMySQLPom)
	if err != nil {
		return "", err
	}
	return installed(ctx, "connect-mysql-plugin-"+debeziumMySQLVersion, func(_ context.Context, dir string) error {
		var jar bytes.Buffer
		archive := zip.NewWriter(&jar)
		manifest, err := archive.Create("META-INF/services/org.apache.kafka.connect.storage.Converter")
		if err != nil {
			return err
		}
		_, err = io.WriteString(manifest, avroConverterClass)
		return errors.Join(err, archive.Close(),
			os.WriteFile(filepath.Join(dir, "manifest.jar"), jar.Bytes(), 0o644),
			os.Symlink(lib, filepath.Join(dir, "lib")))
	})
}
