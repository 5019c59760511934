// node-redis as a worker of redis_workers.py. It finds another node without any help.
"use strict";

const { createInterface } = require("node:readline");

const { WatchError, createClient, createSentinel } = require("redis");

const [setup, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));

const actions = {
  async add(client) {
    await client.watch("count");
    const count = Number(await client.get("count"));
    try {
      return await client.multi().set("count", count + 1).exec();
    } catch (error) {
      if (error instanceof WatchError) return false;
      throw error;
    }
  },
  lock: (client, token) => client.set("lock", token, { NX: true, PX: 60000 }),
  eval: (client, token) => client.eval(process.env.RELEASE, { keys: ["lock"], arguments: [token] }),
};

async function main() {
  // It logs each failed discovery.
  console.log = () => {};
  const client = setup === "sentinel"
    ? createSentinel({ name: "mymaster", sentinelRootNodes: nodes, nodeClientOptions: { database: 1 } })
    : createClient({ socket: nodes[0], database: 1 });
  await client.on("error", () => {}).connect();
  for await (const line of createInterface({ input: process.stdin })) {
    const [action, token] = line.split(" ");
    const run = (connection) => actions[action](connection, token);
    const result = await (setup === "sentinel" ? client.use(run) : run(client)).then(
      (isDone) => (isDone ? "yes" : "no"),
      (error) => `error ${JSON.stringify(error.message)}`,
    );
    process.stdout.write(`${result}\n`);
  }
}

main().then(() => process.exit(0));
