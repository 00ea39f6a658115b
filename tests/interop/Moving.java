import java.io.BufferedReader;
import java.io.InputStreamReader;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryForever;

/** For each line of input, prints the connection string that Curator uses and a value read through it. */
public class Moving {
    public static void main(String[] args) throws Exception {
        try (CuratorFramework client = CuratorFrameworkFactory.newClient(args[0], new RetryForever(100));
                BufferedReader in = new BufferedReader(new InputStreamReader(System.in))) {
            client.start();
            while (in.readLine() != null) {
                String value = new String(client.getData().forPath("/value"));
                System.out.println(client.getZookeeperClient().getCurrentConnectionString() + " " + value);
            }
        }
    }
}
