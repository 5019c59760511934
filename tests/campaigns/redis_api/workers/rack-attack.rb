# rack-attack, as a worker of workers.py. Its store is Rails's cache, as by default, or redis-rb.
require "active_support"
require "active_support/cache"
require "rack"
require "rack/attack"
require "redis"
require_relative "serve"

# Windows begin at multiples of the period since 1970. This one does not end during a campaign.
PERIOD = 2**32

Rack::Attack.cache.store =
  ARGV[0] == "rack-attack" ? ActiveSupport::Cache.lookup_store(:redis_cache_store, **place) : Redis.new(place)
Rack::Attack.throttle("requests", limit: LIMIT, period: PERIOD) { |request| request.params["key"] }
app = Rack::MockRequest.new(Rack::Attack.new(->(_) { [200, {}, []] }))
serve(hit: ->(key, _) { { 200 => true, 429 => false }.fetch(app.get("/?key=#{key}").status) })
