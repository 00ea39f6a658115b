import java.util.concurrent.Callable;
import java.util.concurrent.LinkedBlockingQueue;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Watcher;

/** Confined SERVERS: Curator, whose role covers /teams/shop only. Prints the outcome of each step. */
public class Confined {
    static final int PATIENCE_MS = 120000;

    public static void main(String[] args) throws Exception {
        CuratorFramework client = connect(args[0], null);
        step("parents", () -> client.create().idempotent().creatingParentsIfNeeded().forPath("/teams/shop/a/b"));
        step("lock", () -> lock(client, "/teams/shop/locks/x"));
        step("namespace", () -> lock(connect(args[0], "teams/shop/space"), "/locks/x"));
        step("chroot", () -> lock(connect(args[0] + "/teams/shop", null), "/deep/locks/x"));
        step("election", () -> {
            LeaderLatch latch = new LeaderLatch(client, "/teams/shop/leaders/x");
            latch.start();
            latch.await();
            return "leads";
        });
        step("members", () -> new String(client.getConfig().forEnsemble()).contains("server.3="));
        step("sibling", () -> client.create().creatingParentsIfNeeded().forPath("/teams/shopping/a"));
        step("listing", () -> client.getChildren().forPath("/teams"));
        step("transaction", () -> client.transaction().forOperations(
                client.transactionOp().create().forPath("/teams/shop/half"),
                client.transactionOp().setData().forPath("/teams")));
        step("half", () -> client.checkExists().forPath("/teams/shop/half"));
        step("reconnect", () -> watchAcrossReconnect(client));
        System.exit(0);
    }

    static CuratorFramework connect(String servers, String namespace) {
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(servers).namespace(namespace)
                .sessionTimeoutMs(PATIENCE_MS).connectionTimeoutMs(PATIENCE_MS)
                .retryPolicy(new RetryForever(100)).build();
        client.start();
        return client;
    }

    static String lock(CuratorFramework client, String path) throws Exception {
        InterProcessMutex mutex = new InterProcessMutex(client, path);
        mutex.acquire();
        mutex.release();
        return "held";
    }

    /** The watch is set again on the new connection, which has its role only after another login. */
    static String watchAcrossReconnect(CuratorFramework client) throws Exception {
        LinkedBlockingQueue<String> seen = new LinkedBlockingQueue<>();
        CuratorCache cache = CuratorCache.build(client, "/teams/shop/a/b");
        cache.listenable().addListener(CuratorCacheListener.builder().forInitialized(() -> seen.add("ready")).build());
        cache.start();
        seen.take();
        client.checkExists().usingWatcher((Watcher) event -> {
            if (event.getPath() != null) {
                seen.add(event.getType().toString());
            }
        }).forPath("/teams/shop/later");
        System.out.println("watching");
        return seen.take();
    }

    static void step(String name, Callable<Object> action) throws Exception {
        try {
            System.out.println(name + " " + action.call());
        } catch (KeeperException e) {
            System.out.println(name + " " + e.code());
        }
    }
}
