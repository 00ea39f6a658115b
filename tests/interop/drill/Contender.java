import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

/** Curator, on ZooKeeper's Java client, in the drill; test_drill.py describes its input and output. */
public class Contender {
    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(args[0], 120000, 15000, new RetryForever(500));
        client.start();
        CuratorCache cache = CuratorCache.build(client, args[1]);
        cache.listenable().addListener((type, before, now) -> System.out.println("saw " + new String(now.getData())));
        cache.start();
        InterProcessMutex mutex = new InterProcessMutex(client, args[2]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            mutex.acquire();
            System.out.println("holding");
            input.readLine();
            mutex.release();
        }
    }
}
