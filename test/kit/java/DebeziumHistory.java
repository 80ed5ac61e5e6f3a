import io.debezium.config.Configuration;
import io.debezium.connector.mysql.antlr.MySqlAntlrDdlParser;
import io.debezium.relational.TableId;
import io.debezium.relational.Tables;
import io.debezium.relational.history.SchemaHistoryListener;
import io.debezium.storage.kafka.history.KafkaSchemaHistory;
import java.util.Map;

/**
 * Does with its schema history what a Debezium connector does: recovers it, and then records a new table. Prints the recovered
 * tables. Arguments: BOOTSTRAP TOPIC TABLE.
 */
public class DebeziumHistory {
    private static final String PREFIX = "schema.history.internal.";
    private static final Map<String, String> SOURCE = Map.of("server", "shop");

    public static void main(String[] args) throws Exception {
        Configuration config = Configuration.create()
            .with(PREFIX + "kafka.bootstrap.servers", args[0])
            .with(PREFIX + "kafka.topic", args[1])
            .with(PREFIX + "kafka.query.timeout.ms", 60_000)
            .with(PREFIX + "name", "shop-schemahistory")
            .with(PREFIX + "consumer.isolation.level", "read_committed")
            .build();
        KafkaSchemaHistory history = new KafkaSchemaHistory();
        history.configure(config, null, SchemaHistoryListener.NOOP, true);
        history.start();
        try {
            Tables tables = new Tables();
            if (history.storageExists()) {
                history.recover(SOURCE, Map.of("pos", Integer.MAX_VALUE), tables, new MySqlAntlrDdlParser());
            } else {
                history.initializeStorage();
            }
            history.record(SOURCE, Map.of("pos", tables.size()), "shop", "CREATE TABLE " + args[2] + " (id INT)");
            System.out.println("recovered " + tables.tableIds().stream().map(TableId::table).sorted().toList());
        } finally {
            history.stop();
        }
    }
}
