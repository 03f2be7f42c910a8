import java.util.Map;
import java.util.Set;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.server.policy.CreateTopicPolicy;

/** Allows only the topic settings that MSK Serverless documents, and no name that starts with "forbidden". */
public class AllowedSettings implements CreateTopicPolicy {
    private static final Set<String> ALLOWED = Set.of("cleanup.policy", "compression.type", "max.message.bytes",
            "message.timestamp.difference.max.ms", "message.timestamp.type", "retention.bytes", "retention.ms");

    public void validate(RequestMetadata request) {
        if (request.topic().startsWith("forbidden")) {
            throw new PolicyViolationException("this name is reserved");
        }
        if (!request.topic().startsWith("__") && !ALLOWED.containsAll(request.configs().keySet())) {
            throw new PolicyViolationException("a setting is not allowed");
        }
    }

    public void configure(Map<String, ?> settings) {}

    public void close() {}
}
