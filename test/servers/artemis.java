import com.sun.net.httpserver.HttpServer;
import java.io.ByteArrayInputStream;
import java.io.FileOutputStream;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Base64;
import java.util.Set;
import org.apache.activemq.artemis.api.core.QueueConfiguration;
import org.apache.activemq.artemis.api.core.RoutingType;
import org.apache.activemq.artemis.api.core.SimpleString;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.security.CheckType;
import org.apache.activemq.artemis.core.security.Role;
import org.apache.activemq.artemis.core.server.ActiveMQServer;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.server.JournalType;
import org.apache.activemq.artemis.core.server.impl.AddressInfo;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.activemq.artemis.spi.core.security.ActiveMQSecurityManager;

/** Arguments: directory, address, TLS address, control port, server.pem, password. */
public class TestBroker {
  public static void main(String[] args) throws Exception {
    String dir = args[0], password = args[5];
    writeKeyStore(args[4], dir + "/keys.p12", password);
    var config = new ConfigurationImpl();
    config.setBrokerInstance(Path.of(dir).toFile());
    config.setJournalType(JournalType.NIO).setJMXManagementEnabled(false).setMaxDiskUsage(-1)
        .addAddressSetting("#", new AddressSettings().setAutoCreateQueues(false).setAutoCreateAddresses(false))
        .addAcceptorConfiguration("plain", "tcp://" + args[1] + "?protocols=AMQP;handshake-timeout=120")
        .addAcceptorConfiguration("tls", "tcp://" + args[2] + "?protocols=AMQP;handshake-timeout=120;sslEnabled=true;keyStoreType=PKCS12;keyStorePath="
            + dir + "/keys.p12;keyStorePassword=" + password);
    ActiveMQServer server = ActiveMQServers.newActiveMQServer(config, null, new ActiveMQSecurityManager() {
      public boolean validateUser(String user, String given) {
        return user == null || password.equals(given);
      }

      public boolean validateUserAndRole(String user, String given, Set<Role> roles, CheckType check) {
        return validateUser(user, given) && !("writer".equals(user) && check == CheckType.CONSUME);
      }
    });
    server.start();

    // GET /ANYCAST/name and /MULTICAST/name create a queue; GET /length/name counts its messages.
    var control = HttpServer.create(new InetSocketAddress("127.0.0.1", Integer.parseInt(args[3])), 0);
    control.createContext("/", exchange -> {
      String[] path = exchange.getRequestURI().getPath().split("/");
      String answer;
      try {
        if (!path[1].equals("length")) {
          server.addAddressInfo(new AddressInfo(SimpleString.of(path[2]), RoutingType.valueOf(path[1])));
          server.createQueue(QueueConfiguration.of(path[2]).setRoutingType(RoutingType.valueOf(path[1])));
        }
        answer = Long.toString(server.locateQueue(path[2]).getMessageCount());
      } catch (Exception e) {
        answer = e.toString();
      }
      exchange.sendResponseHeaders(200, 0);
      exchange.getResponseBody().write(answer.getBytes());
      exchange.close();
    });
    control.start();
  }

  static void writeKeyStore(String pem, String to, String password) throws Exception {
    String[] parts = Files.readString(Path.of(pem)).split("-----(BEGIN|END) PRIVATE KEY-----\n");
    var key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(Base64.getMimeDecoder().decode(parts[1])));
    var chain = CertificateFactory.getInstance("X.509").generateCertificates(new ByteArrayInputStream(parts[2].getBytes()));
    var store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    store.setKeyEntry("server", key, password.toCharArray(), chain.toArray(new Certificate[0]));
    try (var out = new FileOutputStream(to)) {
      store.store(out, password.toCharArray());
    }
  }
}
