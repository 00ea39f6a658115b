import java.util.List;
import org.apache.pulsar.client.api.MessageId;
import org.apache.pulsar.client.api.Producer;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.Schema;

public class PulsarDriver extends Driver {
    final PulsarClient client;
    final Producer<String> producer;

    PulsarDriver(String url) throws Exception {
        client = PulsarClient.builder().serviceUrl(url).build();
        // Pulsar keeps only what a subscription has yet to acknowledge.
        client.newConsumer(Schema.STRING).topic("load").subscriptionName("all").subscribe().close();
        producer = client.newProducer(Schema.STRING).topic("load").create();
    }

    void write(String number) throws Exception {
        producer.send(number);
    }

    void read(List<String> numbers) throws Exception {
        try (var reader = client.newReader(Schema.STRING).topic("load").startMessageId(MessageId.earliest).create()) {
            while (reader.hasMessageAvailable())
                numbers.add(reader.readNext().getValue());
        }
    }

    void change(String name) throws Exception {
        try (var other = client.newProducer(Schema.STRING).topic(name).create()) {
            other.send("");
        }
    }

    public static void main(String[] args) throws Exception {
        new PulsarDriver(args[0]).serve();
    }
}
