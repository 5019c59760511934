import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** The loop of a Java worker of workers.py. */
final class Worker {
  static final String HOST = "127.0.0.1";
  static final String MASTER = "mymaster";
  static final Duration TTL = Duration.ofSeconds(Long.parseLong(System.getenv("TTL")));
  static final int LIMIT = Integer.parseInt(System.getenv("LIMIT"));
  static final String RELEASE = System.getenv("RELEASE");

  interface Action {
    boolean run(String key, String token) throws Exception;
  }

  /** The ports are those of Sentinels, or else the first one is the server's. */
  record Servers(boolean areSentinels, List<Integer> ports) {}

  private static Map<String, Action> connect(String library, Servers servers) {
    return switch (library) {
      case "jedis" -> JedisLibrary.connect(servers);
      case "lettuce" -> LettuceLibraries.lettuce(servers);
      case "bucket4j" -> LettuceLibraries.bucket4j(servers);
      case "shedlock" -> SpringLibraries.shedLock(servers);
      case "spring-integration" -> SpringLibraries.lockRegistry(servers);
      case "redisson" -> RedissonLibrary.connect(servers);
      default -> throw new AssertionError("there is no library " + library);
    };
  }

  private static String describe(Throwable error) {
    var chain = new ArrayList<String>();
    for (var cause = error; cause != null; cause = cause.getCause()) {
      chain.add(cause.toString().replaceAll("\\s+", " "));
    }
    return String.join(" <- ", chain);
  }

  public static void main(String[] arguments) throws IOException {
    var ports = Arrays.stream(arguments).skip(2).map(Integer::valueOf).toList();
    var servers = new Servers(arguments[1].equals("sentinel"), ports);
    var input = new BufferedReader(new InputStreamReader(System.in));
    Map<String, Action> actions = null;
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      String[] words = line.split(" ");
      try {
        if (actions == null) {
          actions = connect(arguments[0], servers);
        }
        System.out.println(actions.get(words[0]).run(words[1], words[2]) ? "yes" : "no");
      } catch (Exception error) {
        System.out.println("error " + describe(error));
      }
    }
    System.exit(0);
  }
}
