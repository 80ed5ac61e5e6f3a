import java.io.IOException;
import org.apache.kafka.connect.cli.ConnectStandalone;

/** Runs a Connect worker until standard input ends. Arguments: the worker's properties file, and those of its connectors. */
public class StandaloneWorker {
  public static void main(String[] args) throws Exception {
    Thread.ofPlatform().daemon().start(() -> {
      try {
        System.in.readAllBytes();
      } catch (IOException error) {
        error.printStackTrace();
      }
      Runtime.getRuntime().halt(0);
    });
    ConnectStandalone.main(args);
  }
}
