import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.RedisSentinelClient;
import redis.clients.jedis.UnifiedJedis;
import redis.clients.jedis.params.SetParams;

/** Jedis's pooled clients. */
final class JedisLibrary {
  static Map<String, Worker.Action> connect(Worker.Servers servers) {
    var nodes = servers.ports().stream().map(port -> new HostAndPort(Worker.HOST, port)).toList();
    UnifiedJedis client = servers.areSentinels()
        ? RedisSentinelClient.builder()
            .masterName(Worker.MASTER)
            .sentinels(new LinkedHashSet<>(nodes))
            .build()
        : RedisClient.create(nodes.get(0));
    var ifAbsent = SetParams.setParams().nx().px(Worker.TTL.toMillis());
    return Map.of(
        "lock", (key, token) -> client.set(key, token, ifAbsent) != null,
        "unlock", (key, token) -> client.eval(Worker.RELEASE, List.of(key), List.of(token)).equals(1L));
  }
}
