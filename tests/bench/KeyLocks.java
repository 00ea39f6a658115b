// What key_locks.c does, with Curator.
import java.util.Collections;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;

public class KeyLocks {
    public static void main(String[] args) throws Exception {
        int threads = Integer.parseInt(args[1]), keys = Integer.parseInt(args[2]);
        var pool = Executors.newFixedThreadPool(threads);
        try (var client = CuratorFrameworkFactory.newClient(args[0], new ExponentialBackoffRetry(1000, 3))) {
            client.start();
            client.blockUntilConnected();
            for (var input = new Scanner(System.in); input.hasNextLong();) {
                long duration = input.nextLong() * 1_000_000, start = System.nanoTime(), total = 0;
                Callable<Long> lockKeys = () -> {
                    long locks = 0;
                    for (; System.nanoTime() - start < duration; locks++) {
                        var mutex = new InterProcessMutex(client, "/keys/" + ThreadLocalRandom.current().nextInt(keys));
                        mutex.acquire();
                        mutex.release();
                    }
                    return locks;
                };
                for (var result : pool.invokeAll(Collections.nCopies(threads, lockKeys)))
                    total += result.get();
                System.out.println(total * 1e9 / (System.nanoTime() - start));
            }
        } finally {
            pool.shutdownNow();
        }
    }
}
