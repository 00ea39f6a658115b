import java.util.concurrent.LinkedBlockingQueue;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ZKClientConfig;
import org.apache.zookeeper.data.Id;

/** SaslLogin SERVERS SECTION...: logs in with each section of the JAAS file, and prints who it then is. */
public class SaslLogin {
    public static void main(String[] args) throws Exception {
        for (int i = 1; i < args.length; i++) {
            System.out.println(args[i] + " " + logIn(args[0], args[i]));
        }
        System.exit(0);
    }

    static String logIn(String servers, String section) throws Exception {
        ZKClientConfig config = new ZKClientConfig();
        config.setProperty(ZKClientConfig.LOGIN_CONTEXT_NAME_KEY, section);
        LinkedBlockingQueue<KeeperState> states = new LinkedBlockingQueue<>();
        ZooKeeper client = new ZooKeeper(servers, 40000, event -> states.add(event.getState()), config);
        KeeperState state = states.take();
        while (state == KeeperState.SyncConnected) {
            state = states.take();
        }
        if (state != KeeperState.SaslAuthenticated) {
            return "refused";
        }
        String path = client.create("/java-", null, ZooDefs.Ids.CREATOR_ALL_ACL, CreateMode.EPHEMERAL_SEQUENTIAL);
        Id id = client.getACL(path, null).get(0).getId();
        client.close();
        return id.getScheme() + ":" + id.getId();
    }
}
