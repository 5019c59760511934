# The arguments and the loop of a Ruby worker.
SENTINEL = ARGV[1] == "sentinel"
NODES = ARGV.drop(2).map { |port| { host: "127.0.0.1", port: port.to_i } }
TTL = Integer(ENV.fetch("TTL"))
LIMIT = Integer(ENV.fetch("LIMIT"))
RELEASE = ENV.fetch("RELEASE")

# The options that tell redis-rb where the server is.
def place(nodes = NODES)
  SENTINEL ? { url: "redis://mymaster", sentinels: nodes } : nodes.first
end

def serve(actions)
  $stdout.sync = true
  $stdin.each_line do |line|
    action, key, token = line.split
    puts actions.fetch(action.to_sym).call(key, token) ? "yes" : "no"
  rescue StandardError => e
    puts "error #{e.class}: #{e.message.inspect}"
  end
end
