-- An admission is for one store (Membership::check in crates/caspaxos/src/acceptor/membership/mod.rs).
-- ARGV: 15 the nonce of that store, if the request names one.
if ARGV[15] and redis.call('HGET', KEYS[3], 'nonce') ~= ARGV[15] then
  return { 'not_a_member' }
end
