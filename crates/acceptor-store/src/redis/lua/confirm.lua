-- Makes the acceptor serve, in the next generation of its store (Membership::confirm
-- in crates/caspaxos/src/acceptor/membership/mod.rs).
-- ARGV: 5 the epoch of its store version, 6 the generation and 7 the tag of its
-- store, as the others have taken note of them, 8 the tag of the next.
if redis.call('HGET', KEYS[3], 'confirmed') ~= 'yes' then
  local own = store_version()
  if own[1] ~= ARGV[5] or own[2] ~= ARGV[6] or own[3] ~= ARGV[7] then
    return with_claim({ 'unconfirmed' })
  end
  begin_small_write()
  redis.call('HINCRBY', KEYS[3], 'generation', 1)
  redis.call('HSET', KEYS[3], 'confirmed', 'yes', 'tried', '', 'tag', ARGV[8])
end
return with_enrolment({ 'confirmed' })
