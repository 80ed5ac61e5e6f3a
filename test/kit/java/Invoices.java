import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/**
 * Derives an invoice from each order, until standard input ends. Kafka Streams passes the order's headers on.
 * Arguments: bootstrap servers, a folder for state.
 */
public class Invoices {
  public static void main(String[] args) throws Exception {
    var builder = new StreamsBuilder();
    builder.stream("billing-orders", Consumed.with(Serdes.String(), Serdes.String()))
      .mapValues(order -> "invoice " + order)
      .to("billing-invoices", Produced.with(Serdes.String(), Serdes.String()));
    var settings = new Properties();
    settings.put("application.id", "billing");
    settings.put("bootstrap.servers", args[0]);
    settings.put("state.dir", args[1]);
    settings.put("processing.guarantee", "exactly_once_v2");
    try (var streams = new KafkaStreams(builder.build(), settings)) {
      streams.start();
      System.in.readAllBytes();
    }
  }
}
