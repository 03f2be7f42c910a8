import io.debezium.embedded.Connect;
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import java.io.FileReader;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;

/** Runs Debezium with the properties in the file args[0], and sends its records to the brokers args[1]. */
public class Capture {
    static final JsonConverter json = new JsonConverter();
    static final SimpleHeaderConverter headers = new SimpleHeaderConverter();

    public static void main(String[] args) throws Exception {
        Properties properties = new Properties();
        properties.load(new FileReader(args[0]));
        json.configure(Map.of(), false);
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[1]), new ByteArraySerializer(), new ByteArraySerializer());
        DebeziumEngine.create(Connect.class).using(properties)
            .notifying((ChangeEvent<SourceRecord, SourceRecord> e) -> producer.send(convert(e.value()), (sent, error) -> {
                if (error != null) {
                    fail("send", error);
                }
            }))
            .using((success, message, error) -> fail(message, error))
            .build().run();
    }

    static ProducerRecord<byte[], byte[]> convert(SourceRecord r) {
        var out = new ProducerRecord<>(r.topic(), json.fromConnectData(r.topic(), r.keySchema(), r.key()), json.fromConnectData(r.topic(), r.valueSchema(), r.value()));
        for (var h : r.headers()) {
            out.headers().add(h.key(), headers.fromConnectHeader(r.topic(), h.key(), h.schema(), h.value()));
        }
        return out;
    }

    static void fail(String message, Throwable error) {
        System.err.println(message + ": " + error);
        Runtime.getRuntime().halt(1);
    }
}
