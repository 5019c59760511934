-- Whether the fence may be raised so (Membership::refuse_fence in
-- crates/caspaxos/src/acceptor/membership/mod.rs). ARGV: 12 'valid' when the configuration is.
local newest = below(ARGV[5], ARGV[1]) and ARGV[1] or ARGV[5]
if below(epoch, newest) and below(ARGV[9], newest) then
  return { 'behind' }
end
-- An acceptor of no cluster takes over the cluster's count (admit).
local far = counted
if not cluster and ARGV[13] and below(counted, ARGV[13]) then
  far = ARGV[13]
end
-- The ages of an epoch are above all earlier ones (Age::before in crates/caspaxos/src/fence.rs).
local told = below(epoch, ARGV[9]) and ARGV[9] or epoch
local least_age = math.max(tonumber(age), (tonumber(told) - 1) * 2 ^ 32)
-- Indices start at the index floor of the known or the told configuration.
local function index_floor(configuration)
  local is_given = configuration and configuration ~= ''
  return is_given and tonumber(cjson.decode(configuration).addresses['#index-floor'] or 0) or 0
end
local function is_index_near()
  return is_near(digits('index'), ARGV[8]) or is_near(index_floor(ARGV[10]), ARGV[8])
    or is_near(index_floor(redis.call('HGET', KEYS[3], 'configuration')), ARGV[8])
end
if ARGV[12] ~= 'valid' or not is_near(epoch, ARGV[9]) or not is_near(least_age, ARGV[6])
  or not is_index_near() or not is_near(far, ARGV[7]) then
  return { 'too_high' }
end
