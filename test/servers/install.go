package servers

import (
	"context"
	"errors"
	"fmt"
	"io"
)

// Install fetches everything that this package's servers need and prints a line for each part. It
// goes on after a part that fails; the error names all.
func Install(ctx context.Context, out io.Writer) error {
	parts := []struct {
		name    string
		install func(context.Context) (string, error)
	}{
		{"Apache Kafka " + kafkaVersion, installKafka},
		{"MIT Kerberos", installKDC},
		{"PostgreSQL", installPostgres},
		{"Apicurio " + apicurioVersion, installRegistry},
		{"versitygw " + versitygw, installVersitygw},
		{"fake-gcs-server", installFakeGCS},
		{"Azurite " + azuriteVersion, installAzurite},
		{"Prometheus", installPrometheus},
		{"Chromium", installChromium},
		{"Python readers", Python},
		{"Apache Iceberg " + IcebergVersion, installIceberg},
		{"pyiceberg " + pyicebergVersion, installIcebergReaders},
		{"Apache Pulsar " + pulsarVersion, installPulsar},
		{"pulsar-client " + pulsarPythonVersion, PulsarPythonPath},
		{"RabbitMQ", installRabbitMQ},
		{"pika", installPika},
		{"Artemis " + artemisVersion, installArtemis},
		{"Qpid Proton", installProton},
		{"moto " + motoVersion, installMoto},
		{"Debezium " + debeziumVersion, installDebezium},
		{"MirrorMaker " + mirrorMakerVersion, installMirrorMaker},
		{"delta-sharing " + deltaSharingVersion, installDeltaSharing},
		{"protoc", installProtobuf},
		{"clang", installClang},
		{"lxml " + lxmlVersion, installLxml},
		{"websockets " + websocketsVersion, WebSockets},
		{"rpm", func(ctx context.Context) (string, error) { return Program(ctx, "rpm", "rpm") }},
	}
	var errs []error
	for _, p := range parts {
		where, err := p.install(ctx)
		if err != nil {
			errs = append(errs, err)
			continue
		}
		fmt.Fprintf(out, "%-20s %s\n", p.name, where)
	}
	return errors.Join(errs...)
}
