-- Returns the last key of a page of registers, and the commands that create them in an empty server.
-- KEYS: 1 what the names of registers begin with, 2 the sorted set to walk, and from 3 on all sorted sets.
-- ARGV: 1 the lower bound, as of ZRANGEBYLEX.
local PAGE_KEYS, PAGE_BYTES = 256, 2 ^ 20

local commands, bytes, last = {}, 0, false
for _, key in ipairs(redis.call('ZRANGEBYLEX', KEYS[2], ARGV[1], '+', 'LIMIT', 0, PAGE_KEYS)) do
  local fields = redis.call('HGETALL', KEYS[1] .. key)
  commands[#commands + 1] = { 'DEL', KEYS[1] .. key }
  commands[#commands + 1] = { 'HSET', KEYS[1] .. key, unpack(fields) }
  -- The walk of another set may have exported an earlier state of this register.
  for at = 3, #KEYS do
    local is_member = redis.call('ZSCORE', KEYS[at], key)
    commands[#commands + 1] = is_member and { 'ZADD', KEYS[at], '0', key } or { 'ZREM', KEYS[at], key }
  end
  last, bytes = key, bytes + #table.concat(fields)
  if bytes >= PAGE_BYTES then
    break
  end
end
return { last, commands }
