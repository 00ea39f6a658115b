// The loads of services.py for ZooKeeper's protocol. For each line "SERVER SHAPE THREADS MILLISECONDS PAUSE_US" on
// standard input, that many threads share one session, and it prints how many steps they took in a second.
import static org.apache.zookeeper.CreateMode.PERSISTENT;
import static org.apache.zookeeper.ZooDefs.Ids.OPEN_ACL_UNSAFE;

import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryOneTime;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.Watcher.WatcherType;
import org.apache.zookeeper.ZooKeeper;

public class Shapes {
    interface Call {
        void run(String node) throws Exception;
    }

    static final ExecutorService POOL = Executors.newCachedThreadPool();
    static final int KEYS = 10000, SILENCE_MS = 1200;

    final CuratorFramework curator;
    final ZooKeeper zk;
    final String root = "/shape-" + System.nanoTime();
    final int threads;
    final long pauseNs;

    Shapes(CuratorFramework curator, int threads, long pauseNs) throws Exception {
        this.curator = curator;
        this.zk = curator.getZookeeperClient().getZooKeeper();
        this.threads = threads;
        this.pauseNs = pauseNs;
        var nodes = new ArrayList<Op>(List.of(create(root)));
        for (int i = 0; i < threads; i++)
            nodes.add(create(root + "/" + i));
        zk.multi(nodes);
    }

    static CuratorFramework connect(String server) throws Exception {
        var client = CuratorFrameworkFactory.builder().connectString(server).ensembleTracker(false)
            .retryPolicy(new RetryOneTime(100)).build();
        client.start();
        client.blockUntilConnected();
        return client;
    }

    static byte[] value(int bytes) {
        var value = new byte[bytes];
        ThreadLocalRandom.current().nextBytes(value);
        return value;
    }

    static Op create(String path) {
        return Op.create(path, value(100), OPEN_ACL_UNSAFE, PERSISTENT);
    }

    static void complete(CompletableFuture<Void> done, int code) {
        if (code == 0)
            done.complete(null);
        else
            done.completeExceptionally(KeeperException.create(KeeperException.Code.get(code)));
    }

    void sync(String node) {
        var done = new CompletableFuture<Void>();
        zk.sync(node, (code, path, context) -> complete(done, code), null);
        done.join();
    }

    void lock(String path) throws Exception {
        var mutex = new InterProcessMutex(curator, path);
        mutex.acquire();
        mutex.release();
    }

    void pipeline(String node) {
        var done = new ArrayList<CompletableFuture<Void>>();
        for (int i = 0; i < 1920; i++) {
            CompletableFuture<Void> set = new CompletableFuture<>(), get = new CompletableFuture<>();
            zk.setData(node, value(100), -1, (code, path, context, stat) -> complete(set, code), null);
            zk.getData(node, false, (code, path, context, data, stat) -> complete(get, code), null);
            done.addAll(List.of(set, get));
        }
        done.forEach(CompletableFuture::join);
    }

    // A shape is a list of these, with commas between them. Each thread has a node of its own.
    Call call(String name) {
        return switch (name) {
            case "get" -> node -> zk.getData(node, false, null);
            case "set" -> node -> zk.setData(node, value(100), -1);
            case "set10k" -> node -> zk.setData(node, value(10_000), -1);
            case "exists" -> node -> zk.exists(node + "/absent", false);
            case "create" -> node -> zk.create(node + "/n", value(100), OPEN_ACL_UNSAFE,
                CreateMode.PERSISTENT_SEQUENTIAL);
            case "multi" -> node -> zk.multi(List.of(create(node + "/a"), Op.setData(node, value(100), -1),
                Op.delete(node + "/a", -1)));
            case "children" -> node -> zk.getChildren(root, false);
            case "multiRead" -> node -> zk.multi(List.of(Op.getData(node), Op.getData(root), Op.getChildren(node)));
            case "addWatch" -> node -> zk.addWatch(node, event -> { }, AddWatchMode.PERSISTENT);
            case "removeWatches" -> node -> zk.removeAllWatches(node, WatcherType.Any, false);
            case "sync" -> this::sync;
            case "mutex" -> this::lock;
            case "key" -> node -> lock("/keys/" + ThreadLocalRandom.current().nextInt(KEYS));
            case "pipeline" -> this::pipeline;
            default -> throw new IllegalArgumentException("no such call: " + name);
        };
    }

    // Each thread takes at least one step. Without the pauses they would move in step, and never mix their requests.
    double rate(List<Call> calls, long durationNs) throws Exception {
        var workers = new ArrayList<Callable<Long>>();
        long start = System.nanoTime(), total = 0;
        for (int i = 0; i < threads; i++) {
            String node = root + "/" + i;
            workers.add(() -> {
                long steps = 0;
                for (; steps == 0 || System.nanoTime() - start < durationNs; steps++) {
                    for (var call : calls) {
                        LockSupport.parkNanos(ThreadLocalRandom.current().nextLong(pauseNs + 1));
                        call.run(node);
                    }
                }
                return steps;
            });
        }
        for (var result : POOL.invokeAll(workers))
            total += result.get();
        return total * 1e9 / (System.nanoTime() - start);
    }

    // One write from each thread, after a silence in which another client writes lightly.
    double burst(String server, int bytes) throws Exception {
        var over = new AtomicBoolean();
        try (var other = connect(server)) {
            var light = POOL.submit(() -> {
                for (; !over.get(); Thread.sleep(20))
                    other.setData().forPath(root, value(100));
                return null;
            });
            Thread.sleep(SILENCE_MS);
            double rate = rate(List.of(node -> zk.setData(node, value(bytes), -1)), 0);
            over.set(true);
            light.get();
            return rate;
        }
    }

    double measure(String server, String shape, long durationNs) throws Exception {
        if (shape.startsWith("burst="))
            return burst(server, Integer.parseInt(shape.split("=")[1]));
        if (!shape.equals("cache"))
            return rate(List.of(shape.split(",")).stream().map(this::call).toList(), durationNs);
        try (var cache = CuratorCache.build(curator, root)) {
            cache.start();
            return rate(List.of(call("set")), durationNs);
        }
    }

    public static void main(String[] args) throws Exception {
        try (var input = new Scanner(System.in)) {
            while (input.hasNext()) {
                String server = input.next(), shape = input.next();
                int threads = input.nextInt();
                long durationNs = input.nextLong() * 1_000_000, pauseNs = input.nextLong() * 1000;
                try (var client = connect(server)) {
                    System.out.println(new Shapes(client, threads, pauseNs).measure(server, shape, durationNs));
                }
            }
        } finally {
            POOL.shutdownNow();
        }
    }
}
