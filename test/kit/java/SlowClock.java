import java.io.ByteArrayInputStream;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.nio.charset.StandardCharsets;
import java.security.ProtectionDomain;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * A Java agent that sets a broker's wall clock back by its argument, in milliseconds. Javassist is one of Kafka's libraries.
 *
 * Replacing Kafka's Time is not enough. A broker stamps transaction markers with System.currentTimeMillis, so it would reject its own
 * markers as too new, and their transactions would never end.
 */
public class SlowClock implements ClassFileTransformer {
  private static final String METHOD = "currentTimeMillis";

  private final ExprEditor editor;

  private SlowClock(long behindMs) {
    editor = new ExprEditor() {
      @Override
      public void edit(MethodCall call) throws CannotCompileException {
        if (call.getClassName().equals("java.lang.System") && call.getMethodName().equals(METHOD)) {
          call.replace("$_ = $proceed() - " + behindMs + "L;");
        }
      }
    };
  }

  public static void premain(String behindMs, Instrumentation instrumentation) {
    instrumentation.addTransformer(new SlowClock(Long.parseLong(behindMs)));
  }

  @Override
  public byte[] transform(ClassLoader loader, String name, Class<?> redefined, ProtectionDomain domain, byte[] bytes) {
    boolean isKafka = name != null && (name.startsWith("kafka/") || name.startsWith("org/apache/kafka/"));
    if (!isKafka || !new String(bytes, StandardCharsets.ISO_8859_1).contains(METHOD)) return null;
    try {
      CtClass edited = new ClassPool(true).makeClass(new ByteArrayInputStream(bytes));
      edited.instrument(editor);
      return edited.toBytecode();
    } catch (Exception error) {
      // The JVM would ignore the exception, and load the class with the machine's clock.
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    }
  }
}
