import io.debezium.embedded.Connect;
import io.debezium.engine.ChangeEvent;
import io.debezium.engine.DebeziumEngine;
import java.io.FileReader;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.storage.Converter;
import org.apache.kafka.connect.storage.SimpleHeaderConverter;

/** Runs Debezium with the properties in the file args[0], and sends its records to the brokers args[1]. */
public class Capture {
    static Converter keys, values;
    static final SimpleHeaderConverter headers = new SimpleHeaderConverter();

    public static void main(String[] args) throws Exception {
        Properties properties = new Properties();
        properties.load(new FileReader(args[0]));
        keys = converter(properties, true);
        values = converter(properties, false);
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

    /** Returns the converter that the property converter names, configured by those that begin with "converter.". */
    static Converter converter(Properties properties, boolean isKey) throws Exception {
        var options = new HashMap<String, Object>();
        for (var name : properties.stringPropertyNames()) {
            if (name.startsWith("converter.")) {
                options.put(name.substring("converter.".length()), properties.getProperty(name));
            }
        }
        var type = Class.forName(properties.getProperty("converter", "org.apache.kafka.connect.json.JsonConverter"));
        var converter = (Converter) type.getConstructor().newInstance();
        converter.configure(options, isKey);
        return converter;
    }

    static ProducerRecord<byte[], byte[]> convert(SourceRecord r) {
        var out = new ProducerRecord<>(r.topic(), keys.fromConnectData(r.topic(), r.keySchema(), r.key()), values.fromConnectData(r.topic(), r.valueSchema(), r.value()));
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
