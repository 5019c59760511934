// The arguments and the loop of a JavaScript worker.
"use strict";

const { createInterface } = require("node:readline");

const [, setup, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));

// `connect` gives a function that runs one action.
async function serve(connect) {
  // The replies need standard output for themselves, and node-redis logs each failed discovery.
  console.log = console.error;
  const run = await connect();
  for await (const line of createInterface({ input: process.stdin })) {
    const result = await run(...line.split(" ")).then(
      (isDone) => (isDone ? "yes" : "no"),
      (error) => `error ${JSON.stringify(error.message)}`,
    );
    process.stdout.write(`${result}\n`);
  }
  process.exit(0);
}

module.exports = { nodes, serve, setup };
