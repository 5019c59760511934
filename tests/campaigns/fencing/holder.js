// node-redlock's lock as a holder of main.py. Argument: the node's port.
"use strict";

const { createInterface } = require("node:readline");

const Redis = require("ioredis");
const { default: Redlock } = require("redlock5");

const options = { commandTimeout: 2000, enableOfflineQueue: false, autoResendUnfulfilledCommands: false };
const client = new Redis(+process.argv[2], "127.0.0.1", options);
const redlock = new Redlock([client], { retryCount: 0 });
let lock, ttl, kept;

const actions = {
  async acquire(seconds) {
    [ttl, kept] = [seconds * 1000, null];
    lock = await redlock.acquire(["lock"], ttl);
    return true;
  },
  async token() {
    const token = await client.call("GRYADKA.TOKEN", "lock", lock.value);
    kept ??= token;
    return token;
  },
  async write(port, body) {
    return (await fetch(`http://127.0.0.1:${port}/?token=${kept}`, { method: "PUT", body })).status;
  },
  async extend() {
    lock = await lock.extend(ttl);
    return true;
  },
  async release() {
    await lock.release();
  },
};

async function main() {
  for await (const line of createInterface({ input: process.stdin })) {
    const [action, ...words] = line.split(" ");
    const result = await actions[action](...words).catch((error) => console.error(action, error.message));
    console.log(JSON.stringify(result ?? null));
  }
}

main();
