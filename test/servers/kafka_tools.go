package servers

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
)

// kafkaTools has the main class of each script.
var kafkaTools = map[string]string{
	"kafka-consumer-groups.sh":  "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"kafka-console-producer.sh": "org.apache.kafka.tools.ConsoleProducer",
}

// WriteKafkaTools writes scripts into a directory that run Kafka's command-line tools under their usual names.
func WriteKafkaTools(ctx context.Context, dir string) error {
	lib, err := installKafka(ctx)
	if err != nil {
		return err
	}
	for name, class := range kafkaTools {
		script := fmt.Appendf(nil, "#!/bin/sh\nexec java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m -cp '%s/*' %s \"$@\"\n", lib, class)
		if err := os.WriteFile(filepath.Join(dir, name), script, 0o755); err != nil {
			return err
		}
	}
	return nil
}
