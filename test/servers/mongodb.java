import com.mongodb.client.MongoClients;
import org.bson.Document;

/** Runs the commands args[2:], in Extended JSON, on the database args[1] of the server args[0]. */
public class Commands {
    public static void main(String[] args) throws Exception {
        try (var client = MongoClients.create("mongodb://" + args[0] + "/?directConnection=true")) {
            var database = client.getDatabase(args[1]);
            for (int i = 2; i < args.length; i++) {
                var result = database.runCommand(Document.parse(args[i]));
                if (result.containsKey("writeErrors")) {
                    throw new IllegalStateException(result.toJson());
                }
            }
            while (!database.runCommand(new Document("hello", 1)).getBoolean("isWritablePrimary")) {
                Thread.sleep(50);
            }
        }
    }
}
