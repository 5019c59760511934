import java.util.Map;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.client.RedisException;
import org.redisson.config.Config;

/** Redisson's lock, which needs hashes and so works only on Redis. */
final class RedissonLibrary {
  static Map<String, Worker.Action> connect(Worker.Servers servers) {
    var urls = servers.ports().stream().map(port -> "redis://" + Worker.HOST + ":" + port).toList();
    var config = new Config();
    if (servers.areSentinels()) {
      config.useSentinelServers().setMasterName(Worker.MASTER).setSentinelAddresses(urls);
    } else {
      config.useSingleServer().setAddress(urls.get(0));
    }
    var client = Redisson.create(config);
    return Map.of("lock", (key, token) -> lockTwice(client.getLock(key)));
  }

  /** Only the second call finds its script cached, and repeats it forever after some errors. */
  private static boolean lockTwice(RLock lock) {
    try {
      lock.tryLock();
    } catch (RedisException firstError) {
      // The second call must end too, and reports the error. On Redis, the lock is reentrant.
    }
    return lock.tryLock();
  }
}
