// Node's libraries for clients.py. Arguments: the setup, the first server's PID, the ports.
"use strict";

const assert = require("node:assert/strict");
const { once } = require("node:events");
const { setTimeout: sleep } = require("node:timers/promises");

const Redis = require("ioredis");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
const { Mutex } = require("redis-semaphore");
const Redlock4 = require("redlock");
const { default: Redlock5, ExecutionError, ResourceLockedError } = require("redlock5");

const [setup, firstPid, ...ports] = process.argv.slice(2);
const HOST = "127.0.0.1";
const WORKERS = 6;
const ROUNDS = 20;
const TTL_MS = 2000;
// How long after its TTL a key may still exist.
const LATENESS_MS = 1000;
// Servers count whole milliseconds.
const ROUNDING_MS = 2;

const now = () => performance.now();
const times = (count, make) => Array.from({ length: count }, (_, number) => make(number));

function discover(first, timeout) {
  return new Redis({
    sentinels: times(ports.length, (n) => ({ host: HOST, port: +ports[(first + n) % ports.length] })),
    name: "mymaster",
    connectTimeout: timeout,
    socketTimeout: timeout,
    sentinelCommandTimeout: timeout,
    // A resent INCR could count twice.
    autoResendUnfulfilledCommands: false,
    maxRetriesPerRequest: 0,
    retryStrategy: () => 10,
    sentinelRetryStrategy: () => 10,
  });
}

// Each library as `acquire(client, key, ttl)`, which gives null if the lock is taken. A lock's
// `extend` gives whether it was still held. Any other error fails the campaign.
const LOCKS = {
  async "redlock 4"(client, key, ttl) {
    const redlock = new Redlock4([client], { retryCount: 0 });
    redlock.on("clientError", assert.ifError);
    const refused = (error) => (assert.equal(error.name, "LockError"), null);
    const lock = await redlock.lock(key, ttl).catch(refused);
    return lock && {
      extend: async () => Boolean(await lock.extend(ttl).catch(refused)),
      release: () => lock.unlock().catch(refused),
    };
  },
  async "redlock 5"(client, key, ttl) {
    const redlock = new Redlock5([client], { retryCount: 0 });
    redlock.on("error", (error) => assert(error instanceof ResourceLockedError, error));
    const refused = (error) => (assert(error instanceof ExecutionError, error), null);
    let lock = await redlock.acquire([key], ttl).catch(refused);
    return lock && {
      async extend() {
        const extended = await lock.extend(ttl).catch(refused);
        lock = extended ?? lock;
        return Boolean(extended);
      },
      release: () => lock.release().catch(refused),
    };
  },
  async "redis-semaphore"(client, key, ttl) {
    const options = { lockTimeout: ttl, refreshInterval: 0, acquireAttemptsLimit: 1 };
    const mutex = new Mutex(client, key, options);
    const held = { ...options, identifier: mutex.identifier, acquiredExternally: true };
    return (await mutex.tryAcquire()) ? {
      extend: () => new Mutex(client, key, held).tryAcquire(),
      release: () => mutex.release(),
    } : null;
  },
};

async function excludes(clients, acquire, key) {
  let [holders, refusals] = [0, 0];
  await Promise.all(clients.map(async (client) => {
    for (let round = 0; round < ROUNDS; round++) {
      let lock;
      while (!(lock = await acquire(client, key, 30_000))) {
        refusals++;
        await sleep(10);
      }
      assert.equal(++holders, 1);
      await client.set(`${key}:guarded`, Number(await client.get(`${key}:guarded`)) + 1);
      holders--;
      await lock.release();
    }
  }));
  assert(refusals > 0, "there was no contention");
  assert.equal(Number(await clients[0].get(`${key}:guarded`)), WORKERS * ROUNDS);
}

async function isExtended([holder, ...rivals], acquire, key) {
  const lock = await acquire(holder, key, TTL_MS);
  for (const end = now() + 1.5 * TTL_MS; now() < end; await sleep(100)) {
    assert(await lock.extend());
    const stolen = await Promise.all(rivals.map((rival) => acquire(rival, key, TTL_MS)));
    assert(!stolen.some(Boolean));
  }
  await lock.release();
  assert(await acquire(rivals[0], key, TTL_MS));
}

async function expires([first, second, third], acquire, key) {
  const asked = now();
  const old = await acquire(first, key, TTL_MS);
  const deadline = now() + TTL_MS + LATENESS_MS;
  while (!(await acquire(second, key, 30_000))) {
    assert(now() < deadline, "the lock outlived its TTL");
    await sleep(10);
  }
  assert(now() - asked >= TTL_MS - ROUNDING_MS, `the lock expired after ${now() - asked} ms`);
  assert(!(await old.extend()));
  await old.release();
  assert.equal(await acquire(third, key, TTL_MS), null, "the old holder released the new lock");
}

// Gives the window's count after this request, and whether the request was allowed.
async function consume(limiter, key) {
  const sent = now();
  const [result, isAllowed] = await limiter.consume(key).then(
    (result) => [result, true],
    (result) => (assert(result instanceof RateLimiterRes, result), [result, false]),
  );
  return { count: result.consumedPoints, isAllowed, sent, received: now() };
}

async function countsExactly(clients) {
  const results = [];
  await Promise.all(clients.map(async (storeClient) => {
    const limiter = new RateLimiterRedis({ storeClient, points: 50, duration: 600 });
    results.push(...(await Promise.all(times(ROUNDS, () => consume(limiter, "exact")))));
  }));
  const counts = results.map((result) => result.count).sort((a, b) => a - b);
  assert.deepEqual(counts, times(WORKERS * ROUNDS, (number) => number + 1));
  assert.equal(results.filter((result) => result.isAllowed).length, 50);
}

async function endsBusyWindowsOnTime(clients) {
  const [points, openings, deadline] = [5, [], now() + 3 * (TTL_MS + LATENESS_MS)];
  let [allowed, denied] = [0, 0];
  await Promise.all(clients.map(async (storeClient) => {
    const limiter = new RateLimiterRedis({ storeClient, points, duration: TTL_MS / 1000 });
    while (allowed < 3 * points) {
      assert(now() < deadline, `only ${openings.length} windows opened`);
      const result = await consume(limiter, "window");
      if (result.count === 1) openings.push(result);
      if (result.isAllowed) allowed++;
      else denied++;
      await sleep(2);
    }
  }));
  assert.deepEqual([openings.length, allowed], [3, 3 * points]);
  assert(denied > allowed, `the windows were not busy: only ${denied} requests were denied`);
  for (const [one, next] of [openings.slice(0, 2), openings.slice(1)]) {
    const [least, most] = [next.sent - one.received, next.received - one.sent];
    assert(most >= TTL_MS - ROUNDING_MS, `a window ended after ${most} ms`);
    assert(least <= TTL_MS + LATENESS_MS, `a window lasted ${least} ms`);
  }
}

// A lock that was taken through the first node can be extended while that node is frozen.
async function leavesFrozenNode() {
  const client = discover(0, 250).on("error", () => {});
  await once(client, "ready");
  const lock = await LOCKS["redis-semaphore"](client, "failover", 60_000);
  assert.equal(client.stream.remotePort, +ports[0]);
  process.kill(+firstPid, "SIGSTOP");
  const frozen = now();
  while (!(await lock.extend().catch(() => false))) {
    assert(now() < frozen + 10_000, "the client did not fail over");
    await sleep(10);
  }
  console.log(`figure\tioredis: gap when its node freezes, ms\t${Math.round(now() - frozen)}\t-\t`);
  process.kill(+firstPid, "SIGCONT");
}

async function check(name, run) {
  const began = now();
  await run().catch((cause) => assert.fail(new Error(`${setup}: ${name}`, { cause })));
  console.log(`${setup}: ok: ${name} (${Math.round(now() - began)} ms)`);
}

async function main() {
  const clients = times(WORKERS, (worker) => setup === "sentinel"
    ? discover(worker, 5000)
    : new Redis(+ports[worker % ports.length], HOST, { protocol: 2 + (worker % 2) }));
  await Promise.all(clients.map((client) => once(client, "ready")));
  for (const test of [excludes, isExtended, expires]) {
    await Promise.all(Object.entries(LOCKS).map(([library, acquire]) => {
      const name = `${library}: ${test.name}`;
      return check(name, () => test(clients, acquire, name));
    }));
  }
  for (const test of [countsExactly, endsBusyWindowsOnTime]) {
    await check(`rate-limiter-flexible: ${test.name}`, () => test(clients));
  }
  await Promise.all(clients.map((client) => client.quit()));
  if (setup === "sentinel") await check("ioredis: leavesFrozenNode", leavesFrozenNode);
}

// An await that never settles would otherwise end the process with success.
process.exitCode = 1;
main().then(() => process.exit(0));
