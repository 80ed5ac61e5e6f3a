import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/** Reads with Kafka's consumer or share consumer. ../README.md describes the arguments and the output. */
public class Reader {
    private static final Duration POLL = Duration.ofMillis(200);
    /** The time that a share consumer needs for each record. */
    private static final long JOB_MS = 5;

    private static volatile boolean isRunning = true;

    public static void main(String[] args) throws InterruptedException {
        Thread watcher = new Thread(Reader::awaitEndOfInput);
        watcher.setDaemon(true);
        watcher.start();
        Properties settings = new Properties();
        settings.put("bootstrap.servers", args[1]);
        settings.put("group.id", args[2]);
        List<String> topics = Arrays.asList(args).subList(4, args.length);
        if (args[0].equals("share")) {
            readAsShareGroup(settings, topics);
            return;
        }
        settings.put("auto.offset.reset", "earliest");
        if (args[3].equals("read_committed")) settings.put("isolation.level", "read_committed");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(topics);
            while (isRunning) consumer.poll(POLL).forEach(Reader::print);
        }
    }

    /** The isolation level and the first offset are configs of the group. */
    private static void readAsShareGroup(Properties settings, List<String> topics) throws InterruptedException {
        try (var consumer = new KafkaShareConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(topics);
            while (isRunning) {
                for (var record : consumer.poll(POLL)) {
                    Thread.sleep(JOB_MS);
                    print(record);
                }
            }
            consumer.commitSync();
        }
    }

    private static void awaitEndOfInput() {
        try {
            System.in.readAllBytes();
        } catch (IOException error) {
            error.printStackTrace();
        }
        isRunning = false;
    }

    private static void print(ConsumerRecord<byte[], byte[]> record) {
        System.out.println(String.join(",", "record", record.topic(), encode(record.key()), encode(record.value())));
    }

    private static String encode(byte[] bytes) {
        return bytes == null ? "null" : HexFormat.of().formatHex(bytes);
    }
}
