import org.apache.kafka.connect.connector.Connector;

/** Prints the name of each setting in a connector's ConfigDef. Argument: the connector's class. */
class Settings {
  public static void main(String[] args) throws Exception {
    Connector connector = (Connector) Class.forName(args[0]).getConstructor().newInstance();
    connector.config().names().stream().sorted().forEach(System.out::println);
  }
}
