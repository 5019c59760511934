-- An acceptor serves its own cluster alone (Membership::check in
-- crates/caspaxos/src/acceptor/membership/mod.rs). Whoever is turned away changes nothing.
local membership = redis.call('HMGET', KEYS[3], 'cluster', 'acceptor', 'epoch', 'age', 'counted',
  'stop:all')
local cluster, epoch, age = membership[1], membership[3] or ZERO_DIGITS, membership[4] or ZERO_DIGITS
local counted = membership[5] or ZERO_DIGITS
if cluster and cluster ~= ARGV[3] then
  return { 'other_cluster', cluster }
end
if cluster and not is_meant(membership[2]) then
  return { 'other_acceptor', membership[2] }
end
if not cluster and ARGV[3] == '' then
  return { 'not_a_member' }
end
