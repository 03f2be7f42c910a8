import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/** Runs the scripts 0.sql, 1.sql and so on as they appear in a folder. Each replaces the job of the one before. */
public class Jobs {
  public static void main(String[] args) throws Exception {
    Configuration settings = new Configuration();
    settings.setString("parallelism.default", "2");
    settings.setString("pipeline.object-reuse", "true");
    settings.setString("execution.checkpointing.interval", "5s");
    settings.setString("restart-strategy.type", "none");
    settings.setString("rest.bind-address", "127.0.0.1");
    settings.setString("io.tmp.dirs", args[0]);
    JobClient job = null;
    for (int n = 0; ; n++) {
      Path script = Path.of(args[0], n + ".sql");
      while (!Files.exists(script)) {
        Thread.sleep(200);
      }
      if (job != null) {
        job.cancel().get();
      }
      TableEnvironment tables = TableEnvironment.create(settings);
      TableResult last = null;
      for (String statement : Files.readString(script).split(";\n")) {
        last = tables.executeSql(statement);
      }
      job = last.getJobClient().orElseThrow();
      System.out.println("submitted " + script.getFileName());
    }
  }
}
