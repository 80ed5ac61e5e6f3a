import java.util.Map;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.kafka.clients.consumer.OffsetResetStrategy;

/**
 * FlinkCount BOOTSTRAP TOPIC SOURCE_UID SAVEPOINT_FOLDER [SAVEPOINT]: keeps the count and sum of a topic's numbers in
 * the job's state. Its group has the topic's name. It stops with a savepoint when its standard input closes.
 */
public class FlinkCount {
  public static void main(String[] args) throws Exception {
    Configuration config = Configuration.fromMap(Map.of(
        "rest.bind-address", "127.0.0.1",
        "jobmanager.bind-host", "127.0.0.1",
        "taskmanager.bind-host", "127.0.0.1",
        "execution.checkpointing.interval", "500ms"));
    if (args.length > 4) {
      config.setString("execution.state-recovery.path", args[4]);
      config.setString("execution.state-recovery.ignore-unclaimed-state", "true");
    }
    StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(1, config);
    KafkaSource<String> source = KafkaSource.<String>builder()
        .setBootstrapServers(args[0])
        .setTopics(args[1])
        .setGroupId(args[1])
        .setProperty("isolation.level", "read_committed")
        .setStartingOffsets(OffsetsInitializer.committedOffsets(OffsetResetStrategy.EARLIEST))
        .setValueOnlyDeserializer(new SimpleStringSchema())
        .build();
    env.fromSource(source, WatermarkStrategy.noWatermarks(), "numbers").uid(args[2])
        .map(text -> Tuple2.of(1L, Long.parseLong(text))).returns(Types.TUPLE(Types.LONG, Types.LONG))
        .keyBy(total -> 0)
        .reduce((a, b) -> Tuple2.of(a.f0 + b.f0, a.f1 + b.f1)).uid("total")
        .map(total -> "total " + total.f0 + " " + total.f1)
        .print();
    JobClient job = env.executeAsync();
    System.in.readAllBytes();
    System.out.println("savepoint " + job.stopWithSavepoint(false, args[3], SavepointFormatType.CANONICAL).get());
    System.exit(0);
  }
}
