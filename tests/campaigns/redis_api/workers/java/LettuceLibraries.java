import io.github.bucket4j.BucketConfiguration;
import io.github.bucket4j.distributed.ExpirationAfterWriteStrategy;
import io.github.bucket4j.redis.lettuce.Bucket4jLettuce;
import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import java.nio.charset.StandardCharsets;
import java.util.Map;

/** Lettuce, and Bucket4j on top of it. */
final class LettuceLibraries {
  private static RedisClient client(Worker.Servers servers) {
    if (!servers.areSentinels()) {
      return RedisClient.create(RedisURI.create(Worker.HOST, servers.ports().get(0)));
    }
    var uri = RedisURI.builder().withSentinelMasterId(Worker.MASTER);
    servers.ports().forEach(port -> uri.withSentinel(Worker.HOST, port));
    return RedisClient.create(uri.build());
  }

  static Map<String, Worker.Action> lettuce(Worker.Servers servers) {
    var commands = client(servers).connect().sync();
    return Map.of(
        "lock", (key, token) -> commands.set(key, token, SetArgs.Builder.nx().px(Worker.TTL)) != null,
        "unlock", (key, token) ->
            commands.<Boolean>eval(Worker.RELEASE, ScriptOutputType.BOOLEAN, new String[] {key}, token));
  }

  static Map<String, Worker.Action> bucket4j(Worker.Servers servers) {
    // By default, Bucket4j gives its keys no TTL.
    var buckets = Bucket4jLettuce.casBasedBuilder(client(servers))
        .expirationAfterWrite(ExpirationAfterWriteStrategy.fixedTimeToLive(Worker.TTL))
        .build();
    var configuration = BucketConfiguration.builder()
        .addLimit(limit -> limit.capacity(Worker.LIMIT).refillIntervally(Worker.LIMIT, Worker.TTL))
        .build();
    return Map.of("hit", (key, token) ->
        buckets.getProxy(key.getBytes(StandardCharsets.UTF_8), () -> configuration).tryConsume(1));
  }
}
