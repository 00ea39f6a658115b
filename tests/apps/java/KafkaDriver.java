import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class KafkaDriver extends Driver {
    final Admin admin;
    final KafkaProducer<String, String> producer;
    final KafkaConsumer<String, String> consumer;

    KafkaDriver(Map<String, Object> config) throws Exception {
        admin = Admin.create(config);
        admin.createTopics(List.of(new NewTopic("load", 3, (short) 3))).all().get();
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    void write(String number) throws Exception {
        producer.send(new ProducerRecord<>("load", number, number)).get();
    }

    void read(List<String> numbers) {
        var partitions = List.of(0, 1, 2).stream().map(number -> new TopicPartition("load", number)).toList();
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        var ends = consumer.endOffsets(partitions);
        while (partitions.stream().anyMatch(one -> consumer.position(one) < ends.get(one)))
            consumer.poll(Duration.ofSeconds(1)).forEach(record -> numbers.add(record.value()));
    }

    void change(String name) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, 1, (short) 2))).all().get();
        producer.send(new ProducerRecord<>(name, "")).get();
    }

    public static void main(String[] args) throws Exception {
        new KafkaDriver(Map.of("bootstrap.servers", args[0])).serve();
    }
}
