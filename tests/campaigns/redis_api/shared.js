// A rate limiter and a lock on one ioredis client, for clients.py. Argument: the port.
"use strict";

const assert = require("node:assert/strict");
const { setTimeout: sleep } = require("node:timers/promises");

const Redis = require("ioredis");
const { RateLimiterRedis } = require("rate-limiter-flexible");
const { default: Redlock } = require("redlock5");

const [SECONDS, PER_SECOND, USERS, TTL_MS] = [15, 1000, 1000, 3000];

async function main() {
  const [client, rival] = [0, 1].map(() => new Redis(+process.argv[2], "127.0.0.1"));
  const limiter = new RateLimiterRedis({ storeClient: client, points: 1e6, duration: 600 });
  let lock = await new Redlock([client], { retryCount: 0 }).acquire(["shared:lock"], TTL_MS);
  const [began, requests] = [performance.now(), []];
  const elapsed = () => (performance.now() - began) / 1000;
  let longest = 0;

  async function limit() {
    while (elapsed() < SECONDS) {
      while (requests.length < elapsed() * PER_SECOND) requests.push(limiter.consume(requests.length % USERS));
      await sleep(1);
    }
    for (const [number, result] of (await Promise.all(requests)).entries()) {
      assert.equal(result.consumedPoints, Math.floor(number / USERS) + 1);
    }
  }
  async function hold() {
    while (elapsed() < SECONDS) {
      const sent = elapsed();
      lock = await lock.extend(TTL_MS);
      longest = Math.max(longest, elapsed() - sent);
      assert.equal(await rival.set("shared:lock", "rival", "PX", TTL_MS, "NX"), null);
      await sleep(200);
    }
    await lock.release();
  }
  await Promise.all([limit(), hold()]);
  console.log(`${requests.length} requests were counted; the longest renewal took ${Math.round(longest * 1000)} ms`);
}

// An await that never settles would otherwise end the process with success.
process.exitCode = 1;
main().then(() => process.exit(0));
