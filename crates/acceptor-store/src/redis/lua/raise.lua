-- Raises the fence. One that is not confirmed does not count, and one that may have been
-- replaced must be confirmed again (Membership::raise in crates/caspaxos/src/acceptor/membership/mod.rs).
local has_stayed = is_member(ARGV[4], true) and tonumber(ARGV[5]) == tonumber(epoch) + 1
local must_doubt = below(epoch, ARGV[5]) and not has_stayed
-- The cluster resumes from this store (crates/caspaxos/src/repair/resumption.rs).
local resumption = ARGV[10] ~= '' and cjson.decode(ARGV[10]).addresses['#resume']
if resumption then
  begin_small_write()
  must_doubt = raise('enrolled', string.format('%020d', cjson.decode(resumption).epoch)) or must_doubt
end
if must_doubt and redis.call('HDEL', KEYS[3], 'confirmed') == 1 then
  redis.call('HINCRBY', KEYS[3], 'generation', 1)
  redis.call('HSET', KEYS[3], 'tried', '')
end
local raised = raise_fence()
if redis.call('HGET', KEYS[3], 'confirmed') ~= 'yes' then
  return with_claim({ 'unconfirmed' })
end
return raised
