import com.fasterxml.jackson.databind.ObjectMapper;
import java.nio.file.*;
import java.time.*;
import java.time.format.DateTimeFormatter;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.cli.ConnectStandalone;
import org.apache.kafka.connect.connector.Task;
import org.apache.kafka.connect.data.Field;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.sink.*;

/** A sink connector that collects its records, and a worker that ends when every connector has read "records" of them. */
public class Collect extends SinkConnector {
    static final Map<String, List<Object>> results = new ConcurrentHashMap<>();
    Map<String, String> settings;

    public static void main(String[] args) throws Exception {
        new Thread(() -> ConnectStandalone.main(args)).start();
        while (results.size() < args.length - 1) {
            Thread.sleep(100);
        }
        new ObjectMapper().writeValue(Path.of("results.json").toFile(), results);
        Runtime.getRuntime().halt(0);
    }

    public String version() { return "1"; }
    public void start(Map<String, String> given) { settings = given; }
    public void stop() {}
    public ConfigDef config() { return new ConfigDef(); }
    public Class<? extends Task> taskClass() { return Collector.class; }
    public List<Map<String, String>> taskConfigs(int most) { return List.of(settings); }

    public static class Collector extends SinkTask {
        final List<Object> records = new ArrayList<>();
        Map<String, String> settings;
        boolean complete;

        public String version() { return "1"; }
        public void start(Map<String, String> given) { settings = given; }

        public void stop() {
            if (!complete) {
                System.err.println("the task of " + settings.get("name") + " has failed");
                Runtime.getRuntime().halt(1);
            }
        }

        public void put(Collection<SinkRecord> all) {
            for (SinkRecord r : all) {
                Map<String, Object> out = new HashMap<>(), types = new HashMap<>();
                if (r.value() instanceof Struct row) {
                    row.schema().fields().forEach(f -> types.put(f.name(), typeOf(f.schema())));
                }
                out.put("topic", r.topic());
                out.put("key", plain(r.keySchema(), r.key()));
                out.put("value", plain(r.valueSchema(), r.value()));
                out.put("types", types);
                records.add(out);
            }
        }

        /** These offsets include the records that a transform has dropped. */
        public Map<TopicPartition, OffsetAndMetadata> preCommit(Map<TopicPartition, OffsetAndMetadata> offsets) {
            if (offsets.values().stream().mapToLong(OffsetAndMetadata::offset).sum() == Long.parseLong(settings.get("records"))) {
                complete = true;
                results.put(settings.get("name"), List.copyOf(records));
            }
            return offsets;
        }
    }

    static String typeOf(Schema s) {
        return s.name() != null && s.name().startsWith("org.apache.kafka") ? s.name().replaceAll(".*\\.", "") : s.type().getName();
    }

    /** Returns a value as PostgreSQL's to_json writes it. */
    static Object plain(Schema schema, Object value) {
        if (value instanceof Struct row) {
            Map<String, Object> out = new HashMap<>();
            for (Field f : row.schema().fields()) {
                out.put(f.name(), plain(f.schema(), row.get(f)));
            }
            return out;
        } else if (value instanceof Map<?, ?> map) {
            Map<Object, Object> out = new HashMap<>();
            map.forEach((k, v) -> out.put(k, plain(null, v)));
            return out;
        } else if (value instanceof Date date) {
            LocalDateTime t = LocalDateTime.ofInstant(date.toInstant(), ZoneOffset.UTC);
            return switch (schema == null ? "" : typeOf(schema)) {
                case "Date" -> t.toLocalDate().toString();
                case "Time" -> DateTimeFormatter.ISO_LOCAL_TIME.format(t);
                default -> DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(t) + "+00:00";
            };
        }
        return value;
    }
}
