import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.stream.Collectors;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.framework.state.SessionConnectionStateErrorPolicy;
import org.apache.curator.retry.RetryForever;

/** Two Curator clients, each with a LeaderLatch and a cache on one session. See Library in attached.py. */
public class Latch implements LeaderLatchListener {
    private final String name;
    private final String root;
    private final CuratorFramework client;
    private final CuratorCache cache;
    private LeaderLatch latch;

    Latch(String name, String[] args) throws Exception {
        this.name = name;
        root = args[1];
        // With the default policy, a latch resigns whenever its connection breaks, whatever the server does.
        CuratorFrameworkFactory.Builder builder = CuratorFrameworkFactory.builder().connectString(args[0])
            .sessionTimeoutMs(1000 * Integer.parseInt(args[2])).retryPolicy(new RetryForever(500))
            .connectionStateErrorPolicy(new SessionConnectionStateErrorPolicy());
        String login = System.getenv("PANDO_AUTH");
        if (login != null) {
            builder.authorization("digest", login.split(":", 2)[1].getBytes());
        }
        client = builder.build();
        client.getConnectionStateListenable().addListener((c, state) -> System.out.println(name + " is " + state));
        client.start();
        cache = CuratorCache.build(client, root + "/data");
        cache.start();
        join();
    }

    private void join() throws Exception {
        latch = new LeaderLatch(client, root + "/curator", name, LeaderLatch.CloseMode.NOTIFY_LEADER);
        latch.addListener(this);
        latch.start();
    }

    @Override
    public void isLeader() {
        System.out.println(name + " leads");
    }

    @Override
    public void notLeader() {
        System.out.println(name + " stops");
    }

    private String values() {
        return cache.stream().map(node -> new String(node.getData())).filter(value -> !value.isEmpty())
            .collect(Collectors.joining(",", "[", "]"));
    }

    public static void main(String[] args) throws Exception {
        Latch a = new Latch("a", args);
        Latch b = new Latch("b", args);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null;) {
            if (line.equals("resign")) {
                Latch leader = a.latch.hasLeadership() ? a : b;
                leader.latch.close();
                leader.join();
            } else if (line.equals("servers")) {
                System.out.println("= \"" + a.client.getZookeeperClient().getCurrentConnectionString() + "\"");
            } else {
                System.out.println("= [" + a.values() + "," + b.values() + "]");
            }
        }
        System.exit(0);
    }
}
