/* Rival HOST:PORT: contends with Curator's recipes. tests/interop/test_one_lock.py describes its input and output. */

import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderSelector;
import org.apache.curator.framework.recipes.leader.LeaderSelectorListenerAdapter;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.recipes.lock.WriteLock;

public class Rival {
    private static CuratorFramework client;
    private static final Map<String, CountDownLatch> DROPS = new ConcurrentHashMap<>();

    private static void hold(String id) throws InterruptedException {
        System.out.println("holds " + id);
        DROPS.get(id).await();
    }

    private static void contend(String id, String recipe, String path) throws Exception {
        if (recipe.equals("latch")) {
            try (LeaderLatch latch = new LeaderLatch(client, path, id)) {
                latch.start();
                latch.await();
                hold(id);
            }
        } else if (recipe.equals("selector")) {
            LeaderSelector selector = new LeaderSelector(client, path, new LeaderSelectorListenerAdapter() {
                public void takeLeadership(CuratorFramework unused) throws Exception {
                    hold(id);
                }
            });
            selector.setId(id);
            selector.start();
        } else if (recipe.equals("semaphore-mutex")) {
            InterProcessSemaphoreMutex lock = new InterProcessSemaphoreMutex(client, path);
            lock.acquire();
            hold(id);
            lock.release();
        } else if (recipe.equals("sample")) {
            WriteLock lock = new WriteLock(client.getZookeeperClient().getZooKeeper(), path, null);
            for (lock.lock(); !lock.isOwner();)
                Thread.sleep(2);
            hold(id);
            lock.unlock();
        } else {
            InterProcessReadWriteLock both = new InterProcessReadWriteLock(client, path);
            InterProcessMutex lock = recipe.equals("mutex") ? new InterProcessMutex(client, path)
                : recipe.equals("writer") ? both.writeLock() : both.readLock();
            lock.acquire();
            hold(id);
            lock.release();
        }
    }

    private static String leader(String recipe, String path) throws Exception {
        if (recipe.equals("latch"))
            return new LeaderLatch(client, path).getLeader().getId();
        return new LeaderSelector(client, path, new LeaderSelectorListenerAdapter() {
            public void takeLeadership(CuratorFramework unused) { }
        }).getLeader().getId();
    }

    public static void main(String[] args) throws Exception {
        client = CuratorFrameworkFactory.newClient(args[0], 60000, 60000, new RetryForever(100));
        client.start();
        for (Scanner input = new Scanner(System.in); input.hasNext();) {
            String verb = input.next(), id = input.next(), recipe = input.next(), path = input.next();
            if (verb.equals("drop")) {
                DROPS.get(id).countDown();
            } else if (verb.equals("leader")) {
                System.out.println("leader " + id + " " + leader(recipe, path));
            } else {
                DROPS.put(id, new CountDownLatch(1));
                new Thread(() -> {
                    try {
                        contend(id, recipe, path);
                    } catch (Exception e) {
                        e.printStackTrace();
                    }
                }).start();
            }
        }
        System.exit(0);
    }
}
