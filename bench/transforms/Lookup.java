import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.transforms.Transformation;

/** MirrorMaker 2's equivalent of lookup.ts. */
public class Lookup<R extends ConnectRecord<R>> implements Transformation<R> {
  private long calls;

  public R apply(R record) {
    calls++;
    try {
      Thread.sleep(10);
    } catch (InterruptedException interrupted) {
      Thread.currentThread().interrupt();
    }
    return record;
  }

  public void close() {
    // Connect also creates instances only to validate their configs.
    if (calls > 0) System.out.println("calls " + calls);
  }

  public ConfigDef config() {
    return new ConfigDef();
  }

  public void configure(Map<String, ?> configs) {}
}
