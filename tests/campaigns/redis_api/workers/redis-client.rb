# redis-client, on which redis-rb 5 is built, as a worker of workers.py.
require "redis-client"
require_relative "serve"

config = SENTINEL ? RedisClient.sentinel(name: "mymaster", sentinels: NODES) : RedisClient.config(**NODES.first)
client = config.new_client
serve(
  lock: ->(key, token) { client.call("SET", key, token, nx: true, ex: TTL) },
  unlock: ->(key, token) { client.call("EVAL", RELEASE, 1, key, token) == 1 }
)
