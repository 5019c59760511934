# rack-attack, with redis-rb as its store, as a worker of redis_workers.py.
require "active_support"
require "rack"
require "rack/attack"
require "redis"
require_relative "serve"

# Windows begin at multiples of the period since 1970. This one does not end during a campaign.
PERIOD = 2**32

Rack::Attack.cache.store = Redis.new(place)
Rack::Attack.throttle("requests", limit: LIMIT, period: PERIOD) { |request| request.params["key"] }
app = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, []] }))
serve(hit: ->(key, _) { { 200 => true, 429 => false }.fetch(app.get("/?key=#{key}").status) })
