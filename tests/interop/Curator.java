/* Takes part in Apache Curator's recipes beside other languages: Curator HOST:PORT lock|latch|barrier|counter ROUNDS */

import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.atomic.DistributedAtomicLong;
import org.apache.curator.framework.recipes.barriers.DistributedDoubleBarrier;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.apache.zookeeper.CreateMode;

public class Curator {
    private static CuratorFramework client;

    /* Two nodes, one after the other: nobody else's may stand between them. */
    private static void write(String log) throws Exception {
        for (int i = 0; i < 2; i++)
            client.create().withMode(CreateMode.PERSISTENT_SEQUENTIAL).forPath(log + "/n-", "curator".getBytes());
    }

    private static void lock() throws Exception {
        InterProcessMutex mutex = new InterProcessMutex(client, "/recipe/lock");
        mutex.acquire();
        write("/log/lock");
        mutex.release();
    }

    private static void latch() throws Exception {
        try (LeaderLatch latch = new LeaderLatch(client, "/recipe/leader", "curator")) {
            latch.start();
            latch.await();
            write("/log/leader");
        }
    }

    public static void main(String[] args) throws Exception {
        client = CuratorFrameworkFactory.newClient(args[0], 60000, 60000, new ExponentialBackoffRetry(100, 10));
        client.start();
        int rounds = Integer.parseInt(args[2]);
        DistributedAtomicLong counter =
            new DistributedAtomicLong(client, "/recipe/long", new ExponentialBackoffRetry(1, 1000, 100));
        for (int i = 0; i < rounds; i++) {
            switch (args[1]) {
            case "lock": lock(); break;
            case "latch": latch(); break;
            case "counter":
                if (!counter.increment().succeeded())
                    throw new IllegalStateException("not counted");
                break;
            case "barrier":
                DistributedDoubleBarrier barrier = new DistributedDoubleBarrier(client, "/recipe/party", 2);
                if (!barrier.enter(100, TimeUnit.SECONDS) || !barrier.leave(100, TimeUnit.SECONDS))
                    throw new IllegalStateException("alone at the barrier");
                break;
            default: throw new IllegalArgumentException(args[1]);
            }
        }
        client.close();
        System.exit(0);
    }
}
