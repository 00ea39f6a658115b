// Prints the instances of /services/web, as Spring Cloud ZooKeeper and as Curator's ServiceCache see them.
import java.util.Comparator;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryForever;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;
import org.apache.curator.x.discovery.details.JsonInstanceSerializer;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.zookeeper.discovery.ZookeeperDiscoveryClient;
import org.springframework.cloud.zookeeper.discovery.ZookeeperInstance;

public class Discovery {
    public static void main(String[] args) throws Exception {
        var curator = CuratorFrameworkFactory.newClient(args[0], new RetryForever(100));
        curator.start();
        var discovery = ServiceDiscoveryBuilder.builder(ZookeeperInstance.class).client(curator).basePath("/services")
            .serializer(new JsonInstanceSerializer<>(ZookeeperInstance.class)).build();
        discovery.start();
        new ZookeeperDiscoveryClient(discovery, null, null).getInstances("web").stream()
            .sorted(Comparator.comparing(ServiceInstance::getInstanceId))
            .forEach(one -> System.out.println("spring " + one.getUri() + " " + one.getMetadata()));
        var cache = discovery.serviceCacheBuilder().name("web").build();
        cache.start();
        cache.getInstances().stream().map(one -> "curator " + one.buildUriSpec()).sorted().forEach(System.out::println);
        System.exit(0);
    }
}
