import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.util.Arrays;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.stream.Collectors;

/**
 * The jobs of ../go/main.go with jetcd, whose locks and elections are those of the server.
 */
public final class Worker {
  private static final int PATIENCE = 10;
  private static final int SHORT_TTL = 3;
  private static final int LONG_TTL = 30;

  private interface Step {
    void run() throws Exception;
  }

  private interface Turn {
    void take(long lease) throws Exception;
  }

  private final Client client;

  private Worker(String... endpoints) {
    client = Client.builder().endpoints(endpoints).build();
  }

  private static void report(Object... words) {
    var line = Arrays.stream(words).map(String::valueOf).collect(Collectors.joining(" "));
    System.out.println(line.replace('\n', ' '));
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static <T> T await(Future<T> call) throws Exception {
    return call.get(PATIENCE, SECONDS);
  }

  private static void repeat(String job, Step step) {
    new Thread(() -> {
      while (true) {
        try {
          Thread.sleep(50);
          step.run();
        } catch (Exception error) {
          report("error", job, error);
        }
      }
    }).start();
  }

  private void hold(String recipe, ByteSequence ownKey) throws Exception {
    var kv = client.getKVClient();
    var own = await(kv.get(ownKey)).getKvs();
    if (own.isEmpty()) {
      return;
    }
    long token = own.get(0).getCreateRevision();
    long before = await(kv.get(bytes(recipe))).getHeader().getRevision();
    Thread.sleep(20);
    var isOwner = new Cmp(ownKey, Cmp.Op.EQUAL, CmpTarget.createRevision(token));
    var write = Op.put(bytes(recipe), ownKey, PutOption.DEFAULT);
    var put = await(kv.txn().If(isOwner).Then(write).commit());
    if (put.isSucceeded()) {
      report("held", recipe, token, before, put.getHeader().getRevision());
    }
  }

  private void lock(long lease) throws Exception {
    var locks = client.getLockClient();
    var key = await(locks.lock(bytes("locks"), lease)).getKey();
    hold("lock", key);
    await(locks.unlock(key));
  }

  private void lead(long lease) throws Exception {
    var elections = client.getElectionClient();
    var leader = await(elections.campaign(bytes("elections"), lease, bytes("elected"))).getLeader();
    await(elections.proclaim(leader, bytes("proclaimed")));
    hold("election", leader.getKey());
    await(elections.resign(leader));
  }

  private void contend(Turn turn) throws Exception {
    var leases = client.getLeaseClient();
    long lease = await(leases.grant(SHORT_TTL)).getID();
    try (var renewal = leases.keepAlive(lease, Observers.observer(response -> {}))) {
      while (true) {
        turn.take(lease);
      }
    }
  }

  private void observe() throws Exception {
    var end = new CompletableFuture<Void>();
    client.getElectionClient().observe(bytes("elections"), new Election.Listener() {
      public void onNext(LeaderResponse leader) {
        report("observed election", leader.getKv().getCreateRevision());
      }

      public void onError(Throwable error) {
        end.completeExceptionally(error);
      }

      public void onCompleted() {
        end.complete(null);
      }
    });
    end.get();
  }

  private void keep() throws Exception {
    var leases = client.getLeaseClient();
    long lease = await(leases.grant(LONG_TTL)).getID();
    leases.keepAlive(lease, Observers.<LeaseKeepAliveResponse>builder()
        .onError(error -> report("error renewal", error))
        .onCompleted(() -> report("ended lease"))
        .build());
    report("keeps lease", lease);
  }

  private void abandon() throws Exception {
    long began = System.nanoTime();
    long lease = await(client.getLeaseClient().grant(SHORT_TTL)).getID();
    var kv = client.getKVClient();
    var key = bytes("abandoned/" + lease);
    await(kv.put(key, bytes(""), PutOption.builder().withLeaseId(lease).build()));
    while (await(kv.get(key)).getCount() > 0) {
      Thread.sleep(50);
    }
    report("expired lease", SHORT_TTL * 1000, (System.nanoTime() - began) / 1_000_000);
  }

  private void watch(String endpoint) {
    var everything = WatchOption.builder().withRange(bytes("\0")).withRevision(1).build();
    client.getWatchClient().watch(bytes("\0"), everything, Watch.listener(
        response -> response.getEvents().forEach(event -> {
          var pair = event.getKeyValue();
          report("saw", endpoint, pair.getModRevision(), event.getEventType(), pair.getKey());
        }),
        error -> report("error watch", error),
        () -> report("ended watch", endpoint)));
  }

  public static void main(String[] endpoints) throws Exception {
    for (var endpoint : endpoints) {
      var worker = new Worker(endpoint);
      repeat("lock", () -> worker.contend(worker::lock));
      repeat("election", () -> worker.contend(worker::lead));
      repeat("lease", worker::abandon);
      worker.watch(endpoint);
    }
    var worker = new Worker(endpoints);
    worker.keep();
    worker.watch("all");
    repeat("observer", worker::observe);
  }
}
