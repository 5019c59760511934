# ruby-redis as a worker of workers.py.
require "redis"
require_relative "serve"

nodes = NODES.map { |node| node.merge(timeout: 5) }
# A resent command could count twice.
client = Redis.new(place(nodes).merge(db: 1, timeout: 5, reconnect_attempts: 0))
serve(
  add: lambda { |key, _|
    client.watch(key) do
      count = client.get(key).to_i
      client.multi { |transaction| transaction.set(key, count + 1) }
    end
  },
  lock: ->(key, token) { client.set(key, token, nx: true, ex: TTL) },
  unlock: ->(key, token) { client.eval(RELEASE, [key], [token]) == 1 }
)
