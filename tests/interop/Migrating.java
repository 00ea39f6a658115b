import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.state.SessionConnectionStateErrorPolicy;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;

/** Leads, holds a lock, watches and writes. Answers each line of input with a line of JSON; "stop" ends the writes. */
public class Migrating {
    static final List<String> written = new CopyOnWriteArrayList<>();
    static final List<String> events = new CopyOnWriteArrayList<>();
    static final AtomicInteger losses = new AtomicInteger();
    static volatile boolean writing = true;

    static void write(ZooKeeper zk) {
        while (writing) {
            try {
                String path = zk.create("/load/curator-", new byte[10], ZooDefs.Ids.OPEN_ACL_UNSAFE,
                        CreateMode.PERSISTENT_SEQUENTIAL);
                written.add('"' + path + '"');
            } catch (KeeperException.ConnectionLossException e) {
                continue; // not acknowledged
            } catch (KeeperException | InterruptedException e) {
                throw new IllegalStateException(e);
            }
        }
    }

    static Watcher recorder(String kind) {
        return event -> {
            if (event.getType() != Watcher.Event.EventType.None) {
                events.add('"' + kind + " " + event.getType() + '"');
            }
        };
    }

    public static void main(String[] args) throws Exception {
        int timeout = Integer.parseInt(args[1]);
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(args[0])
                .sessionTimeoutMs(timeout).connectionTimeoutMs(timeout).retryPolicy(new RetryForever(100))
                .connectionStateErrorPolicy(new SessionConnectionStateErrorPolicy()).build();
        client.start();
        LeaderLatch latch = new LeaderLatch(client, "/leader");
        latch.addListener(new LeaderLatchListener() {
            public void isLeader() {
            }

            public void notLeader() {
                losses.incrementAndGet();
            }
        });
        latch.start();
        latch.await();
        new InterProcessMutex(client, "/locks/curator").acquire();
        ZooKeeper zk = client.getZookeeperClient().getZooKeeper();
        zk.getData("/watched", recorder("once"), null);
        zk.addWatch("/watched", recorder("persistent"), AddWatchMode.PERSISTENT);
        Thread writer = new Thread(() -> write(zk));
        writer.start();

        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null;) {
            writing &= !line.equals("stop");
            if (line.equals("sync")) {
                client.checkExists().forPath("/"); // waits for a connection
            }
            System.out.printf("{\"session\": %d, \"leads\": %b, \"losses\": %d, \"writing\": %b, \"events\": %s,"
                    + " \"written\": %s}%n", client.getZookeeperClient().getZooKeeper().getSessionId(),
                    latch.hasLeadership(), losses.get(), writer.isAlive(), events, written);
        }
        System.exit(0);
    }
}
