// express-rate-limit, with rate-limit-redis and ioredis, as a worker of workers.py.
"use strict";

const { once } = require("node:events");

const express = require("express");
const { rateLimit } = require("express-rate-limit");
const Redis = require("ioredis");
const { RedisStore } = require("rate-limit-redis");

const { nodes, serve, setup } = require("./serve.js");

serve(async () => {
  const client = new Redis(setup === "sentinel" ? { sentinels: nodes, name: "mymaster" } : nodes[0]);
  const limiter = rateLimit({
    windowMs: 1000 * process.env.TTL,
    limit: Number(process.env.LIMIT),
    keyGenerator: (request) => request.query.key,
    store: new RedisStore({ sendCommand: (...command) => client.call(...command) }),
  });
  const server = express().get("/", limiter, (_, response) => response.end()).listen(0, "127.0.0.1");
  await once(server, "listening");
  return async (_, key) => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}/?key=${key}`);
    const body = await response.text();
    if (!response.ok && response.status !== 429) throw new Error(/<pre>(.*?)<br>/.exec(body)?.[1] ?? body);
    return response.ok;
  };
});
