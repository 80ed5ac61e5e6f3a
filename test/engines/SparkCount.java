import java.util.List;
import org.apache.spark.api.java.function.VoidFunction2;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/**
 * SparkCount BOOTSTRAP TOPIC CHECKPOINT LOG_VERSION finish|crash: keeps the count and sum of a topic's numbers in the
 * query's state, and exits at the topic's end. With "crash" it dies in its second batch, which stays unfinished.
 */
public class SparkCount {
  public static void main(String[] args) throws Exception {
    SparkSession spark = SparkSession.builder()
        .master("local[1]")
        .config("spark.ui.enabled", "false")
        .config("spark.driver.host", "127.0.0.1")
        .config("spark.driver.bindAddress", "127.0.0.1")
        .config("spark.log.level", "WARN")
        .config("spark.sql.shuffle.partitions", "1")
        .config("spark.sql.streaming.offsetLog.formatVersion", args[3])
        .getOrCreate();
    VoidFunction2<Dataset<Row>, Long> print = (batch, id) -> {
      if (args[4].equals("crash") && id == 1) Runtime.getRuntime().halt(0);
      List<Row> rows = batch.collectAsList();
      System.out.println("total " + rows.get(0).mkString(" "));
    };
    spark.readStream()
        .format("kafka")
        .option("kafka.bootstrap.servers", args[0])
        .option("kafka.isolation.level", "read_committed")
        .option("subscribe", args[1])
        .option("startingOffsets", "earliest")
        .option("maxOffsetsPerTrigger", "120")
        .load()
        .selectExpr("count(*)", "sum(cast(cast(value as string) as long))")
        .writeStream()
        .outputMode("complete")
        .option("checkpointLocation", args[2])
        .trigger(Trigger.AvailableNow())
        .foreachBatch(print)
        .start()
        .awaitTermination();
    System.exit(0);
  }
}
