# Rails's cache as a worker of workers.py.
require "active_support"
require "active_support/cache"
require_relative "serve"

# By default, the cache hides errors, and they would look like refusals.
failure = nil
report = ->(exception:, **) { failure = exception }
cache = ActiveSupport::Cache.lookup_store(:redis_cache_store, error_handler: report, **place)
actions = {
  lock: ->(key, token) { cache.write(key, token, unless_exist: true, expires_in: TTL) },
  unlock: ->(key, _) { cache.delete(key) == 1 },
  hit: ->(key, _) { cache.increment(key, 1, expires_in: TTL)&.<=(LIMIT) }
}
serve(actions.transform_values do |action|
  lambda do |key, token|
    failure = nil
    action.call(key, token).tap { raise failure if failure }
  end
end)
