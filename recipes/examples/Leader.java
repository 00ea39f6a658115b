// An election and a fenced write with Curator 5.4 or later. Exits when it no longer leads, for a service manager to
// restart it.

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.data.Stat;

public class Leader {
    static void lead(CuratorFramework client, String node, String state) throws Exception {
        Stat stat = node == null ? null : client.checkExists().forPath(node);
        if (stat == null) {
            return;
        }
        // Every later leader has a higher token. Send it with each write to another store.
        long token = stat.getCzxid();
        while (true) {
            Thread.sleep(1000);
            // While disconnected, start no work: another process may lead by now.
            if (!client.getZookeeperClient().isConnected()) {
                System.err.println("disconnected; waiting");
                continue;
            }
            try {
                // The server applies the write only if our node still exists.
                client.transaction().forOperations(
                        client.transactionOp().check().forPath(node),
                        client.transactionOp().setData().forPath(state, Long.toString(token).getBytes(UTF_8)));
                System.out.println("wrote with token " + token);
            } catch (KeeperException.ConnectionLossException e) {
                // It may or may not have been applied. This one is safe to repeat.
            } catch (KeeperException.NoNodeException | KeeperException.SessionExpiredException e) {
                return;
            }
        }
    }

    public static void main(String[] args) throws Exception {
        if (args.length != 5) {
            System.err.println("Usage: java -cp JARS Leader.java SERVERS CA_FILE USER PASSWORD_FILE PATH");
            System.exit(2);
        }
        System.setProperty("zookeeper.client.secure", "true");
        System.setProperty("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
        System.setProperty("zookeeper.ssl.trustStore.location", args[1]);
        System.setProperty("zookeeper.ssl.trustStore.type", "PEM");
        String login = args[2] + ":" + Files.readString(Path.of(args[3])).strip();
        String election = args[4] + "/election";
        String state = args[4] + "/state";
        try (CuratorFramework client = CuratorFrameworkFactory.builder().connectString(args[0])
                .sessionTimeoutMs(10_000).connectionTimeoutMs(10_000).retryPolicy(new RetryOneTime(1000))
                .authorization("digest", login.getBytes(UTF_8)).build()) {
            client.start();
            client.blockUntilConnected();
            try {
                client.create().creatingParentsIfNeeded().forPath(state, new byte[0]);
            } catch (KeeperException.NodeExistsException e) {
                // Another instance has created it.
            }
            try (LeaderLatch latch = new LeaderLatch(client, election)) {
                latch.start();
                latch.await();
                // Not getOurPath(): after a pause, that can be a new node that is still waiting.
                lead(client, latch.getLastPathIsLeader(), state);
            }
        }
        System.err.println("no longer the leader");
        System.exit(1);
    }
}
