import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.connector.ConnectRecord;
import org.apache.kafka.connect.errors.DataException;
import org.apache.kafka.connect.transforms.Transformation;

/**
 * Removes customer.email from a JSON value. Connect's MaskField cannot, because MirrorMaker 2's values are bytes. It streams
 * the tokens and builds no tree, which favors MirrorMaker 2.
 */
public class MaskEmail<R extends ConnectRecord<R>> implements Transformation<R> {
  private static final JsonFactory JSON = new JsonFactory();
  private final ByteArrayOutputStream masked = new ByteArrayOutputStream();

  public R apply(R record) {
    masked.reset();
    try (JsonParser in = JSON.createParser((byte[]) record.value()); JsonGenerator out = JSON.createGenerator(masked)) {
      for (JsonToken token = in.nextToken(); token != null; token = in.nextToken()) {
        if (token == JsonToken.FIELD_NAME && isEmail(in)) {
          in.nextToken();
          in.skipChildren();
        } else if (token.isNumeric()) {
          out.writeNumber(in.getTextCharacters(), in.getTextOffset(), in.getTextLength());
        } else {
          out.copyCurrentEvent(in);
        }
      }
    } catch (IOException invalid) {
      throw new DataException(invalid);
    }
    return record.newRecord(record.topic(), record.kafkaPartition(), record.keySchema(), record.key(),
      record.valueSchema(), masked.toByteArray(), record.timestamp());
  }

  private static boolean isEmail(JsonParser in) throws IOException {
    return "email".equals(in.currentName()) && "customer".equals(in.getParsingContext().getParent().getCurrentName());
  }

  public void close() {}

  public ConfigDef config() {
    return new ConfigDef();
  }

  public void configure(Map<String, ?> configs) {}
}
