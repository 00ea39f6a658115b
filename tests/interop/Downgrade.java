/* Downgrade HOST:PORT PATH: takes Curator's write lock, downgrades it and releases the read lock. It prints each step
 * when it is done, and waits for a line of input before the next. */

import java.util.Scanner;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessReadWriteLock;
import org.apache.curator.retry.ExponentialBackoffRetry;

public class Downgrade {
    private static final Scanner INPUT = new Scanner(System.in);

    private static void done(String step) {
        System.out.println(step);
        INPUT.nextLine();
    }

    public static void main(String[] args) throws Exception {
        try (CuratorFramework client =
                 CuratorFrameworkFactory.newClient(args[0], 60000, 60000, new ExponentialBackoffRetry(100, 10))) {
            client.start();
            InterProcessReadWriteLock lock = new InterProcessReadWriteLock(client, args[1]);
            lock.writeLock().acquire();
            done("writes");
            lock.readLock().acquire();
            done("writes and reads");
            lock.writeLock().release();
            done("reads");
            lock.readLock().release();
        }
    }
}
