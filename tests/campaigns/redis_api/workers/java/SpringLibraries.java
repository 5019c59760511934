import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Map;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.data.redis.connection.RedisSentinelConfiguration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** The locks that use Spring Data Redis, with Lettuce as in Spring Boot. */
final class SpringLibraries {
  private static LettuceConnectionFactory connections(Worker.Servers servers) {
    var sentinels = new RedisSentinelConfiguration().master(Worker.MASTER);
    servers.ports().forEach(port -> sentinels.sentinel(Worker.HOST, port));
    var factory = servers.areSentinels()
        ? new LettuceConnectionFactory(sentinels)
        : new LettuceConnectionFactory(Worker.HOST, servers.ports().get(0));
    factory.afterPropertiesSet();
    return factory;
  }

  static Map<String, Worker.Action> shedLock(Worker.Servers servers) {
    // The default release is a plain DEL. Lettuce resends it if the connection breaks before the
    // reply, and it can then delete the next holder's lock.
    var provider = new RedisLockProvider.Builder(connections(servers)).safeUpdate(true).build();
    var held = new HashMap<String, SimpleLock>();
    return Map.of(
        "lock", (key, token) -> {
          var lock = provider.lock(new LockConfiguration(Instant.now(), key, Worker.TTL, Duration.ZERO));
          lock.ifPresent(taken -> held.put(key, taken));
          return lock.isPresent();
        },
        "unlock", (key, token) -> {
          held.remove(key).unlock();
          return true;
        });
  }

  static Map<String, Worker.Action> lockRegistry(Worker.Servers servers) {
    var registry = new RedisLockRegistry(connections(servers), "locks", Worker.TTL);
    return Map.of(
        "lock", (key, token) -> registry.obtain(key).tryLock(),
        "unlock", (key, token) -> {
          registry.obtain(key).unlock();
          return true;
        });
  }
}
