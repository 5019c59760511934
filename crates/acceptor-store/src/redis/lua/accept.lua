-- Rule 2, as crates/caspaxos/src/acceptor/steps.rs has it: accepts a value unless a
-- higher ballot is promised or one at least as high is accepted. The same
-- value under the same ballot is a message that came twice; another value
-- under the same ballot is an alarm.
-- ARGV: 5 the ballot, 6 the ballot to promise, 7 the value, 8 the key, 9 'dead', 'live'
-- or 'leased', 10 'consistent' when a proposer can have come to the value,
-- 11 the hint for the feeds, 12 present if a full server must take it too.

local ballot, next_ballot, value, key = ARGV[5], ARGV[6], ARGV[7], ARGV[8]
if ARGV[10] ~= 'consistent' then
  return { 'too_high' }
end
local too_high = count(below(ballot, next_ballot) and next_ballot or ballot)
if too_high then
  return too_high
end
local promise, accepted, was_leased = ballots()
if ballot == accepted and ballot ~= ZERO then
  if value == redis.call('HGET', KEYS[1], 'value') then
    return { 'accepted' }
  end
  return conflict(promise, accepted, true)
end
if below(ballot, promise) or not below(accepted, ballot) then
  return conflict(promise, accepted, false)
end
if below(promise, next_ballot) then
  promise = next_ballot
end
if below(promise, ballot) then
  promise = ballot
end
if is_reserved(key) or ARGV[12] then
  begin_small_write()
end
redis.call('HSET', KEYS[1], 'promise', promise, 'accepted', ballot, 'value', value)
if accepted == ZERO then
  redis.call('ZADD', KEYS[2], 0, key)
end
if ARGV[9] ~= 'dead' then
  redis.call('ZREM', KEYS[4], key)
else
  redis.call('ZADD', KEYS[4], 0, key)
end

local function record(name, stop)
  if not stop then
    return
  elseif redis.call('HINCRBY', KEYS[3], 'end:' .. name, 1) > tonumber(stop) then
    redis.call('HDEL', KEYS[3], 'stop:' .. name)
    redis.call('DEL', feed_list(name))
  elseif redis.call('RPUSH', feed_list(name), ARGV[11]) > FEED_CAPACITY then
    redis.call('LPOP', feed_list(name))
  end
end

local is_leased = ARGV[9] == 'leased'
if is_leased and not was_leased then
  redis.call('HSET', KEYS[1], 'leased', '')
  redis.call('ZADD', LEASED, 0, key)
elseif was_leased and not is_leased then
  redis.call('HDEL', KEYS[1], 'leased')
  redis.call('ZREM', LEASED, key)
end
if is_leased or was_leased then
  record('leased', redis.call('HGET', KEYS[3], 'stop:leased'))
end
record('all', membership[6])
return { 'accepted' }
