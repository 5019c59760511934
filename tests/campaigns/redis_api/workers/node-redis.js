// node-redis as a worker of workers.py. It finds another node without any help.
"use strict";

const { WatchError, createClient, createSentinel } = require("redis");

const { nodes, serve, setup } = require("./serve.js");

const actions = {
  async add(client, key) {
    await client.watch(key);
    const count = Number(await client.get(key));
    try {
      return await client.multi().set(key, count + 1).exec();
    } catch (error) {
      if (error instanceof WatchError) return false;
      throw error;
    }
  },
  lock: (client, key, token) => client.set(key, token, { NX: true, PX: 1000 * process.env.TTL }),
  unlock: (client, key, token) => client.eval(process.env.RELEASE, { keys: [key], arguments: [token] }),
};

serve(async () => {
  const client = setup === "sentinel"
    ? createSentinel({ name: "mymaster", sentinelRootNodes: nodes, nodeClientOptions: { database: 1 } })
    : createClient({ socket: nodes[0], database: 1 });
  await client.on("error", () => {}).connect();
  return (action, key, token) => {
    const run = (connection) => actions[action](connection, key, token);
    return setup === "sentinel" ? client.use(run) : run(client);
  };
});
