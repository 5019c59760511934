-- Stands in front of every step. A step is one script, so Redis runs nothing
-- else between its check, its write and its answer (rule 4).
--
-- A register is a hash: promise and accepted hold a ballot as fixed-width
-- text, value holds a version byte and postcard. A field that is missing
-- stands for the zero ballot, or for no value.
--
-- KEYS: 1 the register, 2 the sorted set of the keys with an accepted value,
--       3 the membership of the acceptor, a hash, 4 the sorted set of the keys
--       whose registers hold no live record.
-- ARGV: 1 the epoch of the proposer as 20 digits, 2 its age likewise, 3 the id of
--       its cluster or nothing, 4 the acceptor that it means, then those of the
--       step.

local ZERO = '00000000000000000000|                |0000000000000000'
local ZERO_DIGITS = '00000000000000000000'

-- True when a sorts below b, byte by byte. Lua's own < asks the locale, in which
-- the letters of a proposer's name may sort otherwise; the digits before them
-- sort alike in all, and mostly decide.
local function below(a, b)
  if #a ~= #b then
    error('damaged: cannot compare "' .. a .. '" with "' .. b .. '"')
  end
  if a == b then
    return false
  end
  local digits = #ZERO_DIGITS
  local x, y = string.sub(a, 1, digits), string.sub(b, 1, digits)
  if x ~= y then
    return x < y
  end
  for at = digits + 1, #a do
    local x, y = string.byte(a, at), string.byte(b, at)
    if x ~= y then
      return x < y
    end
  end
end

-- The ballots of the register: promise, accepted; and whether its value has a TTL.
local function ballots()
  local fields = redis.call('HMGET', KEYS[1], 'promise', 'accepted', 'leased')
  return fields[1] or ZERO, fields[2] or ZERO, fields[3]
end

local function conflict(promise, accepted, alarm)
  local seen = below(promise, accepted) and accepted or promise
  return { 'conflict', seen, alarm and 'alarm' or '' }
end

-- A field of the membership that holds digits.
local function digits(name)
  return redis.call('HGET', KEYS[3], name) or ZERO_DIGITS
end

-- Appends the fence to an answer.
local function with_fence(answer)
  for _, name in ipairs({ 'epoch', 'age', 'counter', 'index' }) do
    answer[#answer + 1] = digits(name)
  end
  answer[#answer + 1] = redis.call('HGET', KEYS[3], 'collected') or ''
  answer[#answer + 1] = redis.call('HGET', KEYS[3], 'configuration')
  return answer
end

-- When the acceptor was admitted, and the generation and the tag of its store.
local function store_version()
  local generation = redis.call('HGET', KEYS[3], 'generation') or '0'
  return { digits('enrolled'), string.rep('0', 20 - #generation) .. generation, digits('tag') }
end

local function with_enrolment(answer)
  for _, field in ipairs(store_version()) do
    answer[#answer + 1] = field
  end
  return answer
end

-- With the other tags of the generation, under which it never served.
local function with_claim(answer)
  with_enrolment(answer)
  answer[#answer + 1] = redis.call('HGET', KEYS[3], 'tried') or ''
  return answer
end

-- The acceptors of a configuration.
local function members_of(configuration)
  local members = {}
  local told = cjson.decode(configuration)
  for _, quorum in ipairs({ told.prepare, told.accept }) do
    for _, id in ipairs(quorum.acceptors) do
      members[id] = true
    end
  end
  return members
end

-- Whether an acceptor is in the configuration that is known here; `unknown` where none is.
local function is_member(id, unknown)
  local configuration = redis.call('HGET', KEYS[3], 'configuration')
  if not configuration then
    return unknown
  end
  return members_of(configuration)[id] or false
end

-- The format stamp is a suffix of the acceptor's stored name. The scripts of every release
-- compare that name first, so those that do not know the level touch nothing.
local STAMP = ' at feature level '
local NEWEST_LEVEL = 7

-- Whether a stored name is the acceptor that the proposer means, at a level that it supports.
local function is_meant(name)
  for level = NEWEST_LEVEL, 2, -1 do
    if name == ARGV[4] .. STAMP .. level then
      return true
    end
  end
  return name == ARGV[4]
end

-- Stamps the level of the stored configuration (crates/caspaxos/src/configuration/numbers.rs).
local function stamp()
  local configuration = redis.call('HGET', KEYS[3], 'configuration')
  local level = configuration and cjson.decode(configuration).addresses['#feature-level']
  if level then
    redis.call('HSET', KEYS[3], 'acceptor', ARGV[4] .. STAMP .. level)
  end
end

-- A server without memory refuses the first write of a script, unless that is one that
-- gives some back. Stands before writes that are rare and small (Request::needs_space in
-- crates/caspaxos/src/message/mod.rs).
local function begin_small_write()
  redis.call('HDEL', KEYS[3], '')
end

-- Raises a field of the membership; true when it was lower.
local function raise(name, to)
  if below(digits(name), to) then
    redis.call('HSET', KEYS[3], name, to)
    return true
  end
  return false
end

-- Takes note that acceptors that come by a configuration are none that had their names
-- before (Membership::note_newcomers in crates/caspaxos/src/acceptor/membership/mod.rs).
local function note_newcomers(configuration, told)
  local epoch, members = digits('configuration_epoch'), members_of(configuration)
  for id in pairs(members_of(told)) do
    local field = 'known:' .. id
    local noted = redis.call('HGET', KEYS[3], field) or ZERO_DIGITS
    if not members[id] and below(string.sub(noted, 1, 20), epoch) then
      redis.call('HSET', KEYS[3], field, epoch .. ZERO_DIGITS .. ZERO_DIGITS)
    end
  end
end

-- Raises the fence, as ARGV from the fifth on has it: epoch, age, the floor's
-- counter and index, the epoch of the configuration and that, and the batch
-- that raised the age.
local function raise_fence()
  begin_small_write()
  local aged = raise('age', ARGV[6])
  raise('epoch', ARGV[5])
  raise('counter', ARGV[7])
  raise('counted', ARGV[7])
  raise('index', ARGV[8])
  local configuration = redis.call('HGET', KEYS[3], 'configuration')
  if configuration and below(digits('configuration_epoch'), ARGV[9]) then
    note_newcomers(configuration, ARGV[10])
  end
  if raise('configuration_epoch', ARGV[9]) then
    redis.call('HSET', KEYS[3], 'configuration', ARGV[10])
  end
  stamp()
  if aged then
    redis.call('HSET', KEYS[3], 'collected', ARGV[11])
  end
  return with_fence({ 'raised', aged and 'aged' or '' })
end

-- MAX_LEAP of crates/caspaxos/src/acceptor/membership/mod.rs. Doubles are exact up to 2^53, and above
-- that nearly so, which is enough here.
local MAX_LEAP = 2 ^ 40

-- Whether a number is no further above what is known than by counting.
local function is_near(known, number)
  return tonumber(number) <= tonumber(known) + MAX_LEAP
end
