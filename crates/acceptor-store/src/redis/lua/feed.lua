-- Reads a feed and keeps it recording. It writes, and so waits for the disk, at most once per
-- FEED_CAPACITY hints.
-- ARGV: 5 the name of the feed, 6 its id and 7 a sequence number, or both empty, 8 the most
-- hints to return.

local name, from = ARGV[5], tonumber(ARGV[7])
local fields = redis.call('HMGET', KEYS[3], 'run', 'end:' .. name, 'stop:' .. name)
local id = string.sub(redis.sha1hex(fields[1] or ''), 1, 16)
local last, stop = tonumber(fields[2] or 0), tonumber(fields[3] or 0)
if stop < last + FEED_CAPACITY then
  -- As begin_small_write, but a full disk must not fail the other calls of the batch.
  if type(redis.pcall('HDEL', KEYS[3], '')) == 'table' then
    return { 'full' }
  end
  redis.call('HSET', KEYS[3], 'stop:' .. name, last + 2 * FEED_CAPACITY)
end
local first = last - redis.call('LLEN', feed_list(name))
if ARGV[6] ~= id or from < first or from > last then
  return { 'gap', id, last }
end
local hints = redis.call('LRANGE', feed_list(name), from - first, from - first + ARGV[8] - 1)
return { 'hints', id, from + #hints, unpack(hints) }
