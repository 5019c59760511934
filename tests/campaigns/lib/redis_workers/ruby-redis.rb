# ruby-redis as a worker of redis_workers.py.
require "redis"

setup, *ports = ARGV
nodes = ports.map { |port| { host: "127.0.0.1", port: port.to_i, timeout: 5 } }
place = setup == "sentinel" ? { url: "redis://mymaster", sentinels: nodes } : nodes.first
# A resent command could count twice.
client = Redis.new(place.merge(db: 1, timeout: 5, reconnect_attempts: 0))
actions = {
  "add" => lambda { |_|
    client.watch("count") do
      count = client.get("count").to_i
      client.multi { |transaction| transaction.set("count", count + 1) }
    end
  },
  "lock" => ->(token) { client.set("lock", token, nx: true, px: 60_000) },
  "eval" => ->(token) { client.eval(ENV.fetch("RELEASE"), ["lock"], [token]) == 1 }
}

$stdout.sync = true
$stdin.each_line do |line|
  action, token = line.split
  puts actions.fetch(action).call(token) ? "yes" : "no"
rescue Redis::BaseError => e
  puts "error #{e.message.inspect}"
end
