import java.io.FileInputStream;
import java.io.PrintStream;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;

/** Secure HOSTS CA STEM...: connects with each STEM.pem, and prints the subject of STEM.crt as Java
 * formats it, then the x509 id in the ACL of a znode that only its creator may use. */
public class Secure {
    public static void main(String[] args) throws Exception {
        PrintStream out = new PrintStream(System.out, true, "UTF-8");
        for (int i = 2; i < args.length; i++) {
            ZKClientConfig config = new ZKClientConfig();
            config.setProperty("zookeeper.client.secure", "true");
            config.setProperty("zookeeper.sasl.client", "false");
            config.setProperty("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
            config.setProperty("zookeeper.ssl.trustStore.location", args[1]);
            config.setProperty("zookeeper.ssl.trustStore.type", "PEM");
            config.setProperty("zookeeper.ssl.keyStore.location", args[i] + ".pem");
            if (i % 2 == 1) {
                config.setProperty("zookeeper.ssl.protocol", "TLSv1.3");
                config.setProperty("zookeeper.ssl.ciphersuites", "TLS_AES_128_GCM_SHA256");
            }
            X509Certificate own = (X509Certificate) CertificateFactory.getInstance("X.509")
                .generateCertificate(new FileInputStream(args[i] + ".crt"));
            out.println(own.getSubjectX500Principal().getName());
            ZooKeeper client = new ZooKeeper(args[0], 40000, event -> { }, config);
            String path = client.create("/java", new byte[100000], ZooDefs.Ids.CREATOR_ALL_ACL,
                CreateMode.EPHEMERAL_SEQUENTIAL);
            if (client.getData(path, false, null).length == 100000) {
                out.println(client.getACL(path, null).get(0).getId().getId());
            }
        }
        System.exit(0);
    }
}
