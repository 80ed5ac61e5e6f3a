import java.io.BufferedOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Arguments: BOOTSTRAP TOPIC... Prints each committed record as a line: topic, partition, offset, timestamp, key, value, and each
 * header's key and value. Bytes are in base64, and null is "-".
 */
public class ReadTopics {
  static String encode(byte[] bytes) {
    return bytes == null ? "-" : Base64.getEncoder().encodeToString(bytes);
  }

  public static void main(String[] args) {
    Map<String, Object> config = Map.of("bootstrap.servers", args[0], "isolation.level", "read_committed",
        "auto.offset.reset", "earliest", "allow.auto.create.topics", "false", "fetch.max.wait.ms", "50");
    try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var out = new PrintStream(new BufferedOutputStream(System.out), false, StandardCharsets.UTF_8)) {
      List<TopicPartition> partitions = Arrays.stream(args).skip(1).flatMap(topic -> consumer.partitionsFor(topic).stream())
          .map(info -> new TopicPartition(info.topic(), info.partition())).toList();
      consumer.assign(partitions);
      Map<TopicPartition, Long> ends = consumer.endOffsets(partitions);
      while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
        for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(100))) {
          StringBuilder line = new StringBuilder(record.topic() + " " + record.partition() + " " + record.offset() + " "
              + record.timestamp() + " " + encode(record.key()) + " " + encode(record.value()));
          for (Header header : record.headers()) {
            line.append(" " + encode(header.key().getBytes(StandardCharsets.UTF_8)) + " " + encode(header.value()));
          }
          out.println(line);
        }
      }
    }
  }
}
