import com.netflix.config.DynamicPropertyFactory;

/** Prints a property, and every change of it. */
public class ArchaiusClient {
    public static void main(String[] args) throws Exception {
        var property = DynamicPropertyFactory.getInstance().getStringProperty(args[0], "");
        Runnable print = () -> System.out.println("value " + property.get() + ".");
        property.addCallback(print);
        print.run();
        Thread.currentThread().join();
    }
}
