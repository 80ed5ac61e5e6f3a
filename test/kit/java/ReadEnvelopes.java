import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Base64;
import java.util.Map;
import org.apache.kafka.connect.data.ConnectSchema;
import org.apache.kafka.connect.json.JsonConverter;

/** Has JsonConverter read each line of input, which is an envelope in base64. Prints "ok" or the error for each. */
public class ReadEnvelopes {
  public static void main(String[] args) throws Exception {
    try (var converter = new JsonConverter()) {
      converter.configure(Map.of("schemas.enable", "true"), false);
      var input = new BufferedReader(new InputStreamReader(System.in));
      for (String line; (line = input.readLine()) != null;) {
        try {
          var read = converter.toConnectData("t", Base64.getDecoder().decode(line));
          ConnectSchema.validateValue(read.schema(), read.value());
          // A worker that passes the record on writes it again, which checks the logical types.
          converter.fromConnectData("t", read.schema(), read.value());
          System.out.println("ok");
        } catch (RuntimeException error) {
          System.out.println(error.toString().replace('\n', ' '));
        }
      }
    }
  }
}
