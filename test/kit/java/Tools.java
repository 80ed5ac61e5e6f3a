import java.util.Arrays;
import org.apache.kafka.tools.AclCommand;
import org.apache.kafka.tools.ConfigCommand;

/** Runs several kafka-acls.sh and kafka-configs.sh commands in one JVM. Each argument is a command, with tabs between its words. */
public class Tools {
    public static void main(String[] commands) throws Exception {
        for (String command : commands) {
            String[] words = command.split("\t");
            String[] args = Arrays.copyOfRange(words, 1, words.length);
            switch (words[0]) {
                case "kafka-acls.sh" -> AclCommand.main(args);
                case "kafka-configs.sh" -> ConfigCommand.main(args);
                default -> throw new IllegalArgumentException(words[0]);
            }
        }
        System.out.println("ran every command");
    }
}
