-- Builds what scripts can see. They cannot reach this file's own globals.
--
-- Left out: whatever loads code, or reaches environments or the collector; coroutines, which
-- catch errors; and math.random, whose state is shared. Using what is left out ends the request.

local host = ...
local command, charge, search, refuse = host.command, host.charge, host.search, host.refuse
local concat, sub = table.concat, string.sub

local MAX_INTEGER = 2 ^ 30
local MAX_COMMAND_WORDS = 64

local function pick(source, names, extras)
  for name in string.gmatch(names, "%S+") do
    extras[name] = assert(source[name])
  end
  return extras
end

local function refuse_write()
  error("Attempt to modify a readonly table", 2)
end

-- A missing name gives nil, or what `otherwise` does. Redis has those that `lacking` names, so a
-- script that uses one after a write is stopped.
local function lack(members, prefix, lacking, otherwise)
  local is_lacking = {}
  for name in string.gmatch(lacking, "%S+") do is_lacking[name] = true end
  return setmetatable(members, {
    __index = function(_, name)
      if is_lacking[name] then host.probe("scripts on this server cannot use " .. prefix .. name) end
      return otherwise and otherwise(name)
    end,
  })
end

local is_library = {}

-- A userdata, because rawset and table.insert would bypass a table's metatable.
local function read_only(members)
  local proxy = newproxy(true)
  local meta = getmetatable(proxy)
  meta.__index, meta.__newindex, meta.__metatable = members, refuse_write, false
  is_library[proxy] = true
  return proxy
end

-- In Redis, the libraries are tables.
local function on_tables(action)
  return function(list, ...)
    if is_library[list] then refuse("scripts on this server can only index a library") end
    return action(list, ...)
  end
end

local function type_of(...)
  return is_library[...] and "table" or type(...)
end

-- Arguments

local function text(value)
  if type(value) == "string" then return value end
  if type(value) == "number" then return tostring(value) end
  error("bad argument (string expected, got " .. type(value) .. ")", 3)
end

-- Lua's C functions compute with ints, which overflow (CVE-2025-46817).
local function integer(value, default)
  if value == nil then value = default end
  local number = tonumber(value)
  if not number then error("bad argument (number expected, got " .. type(value) .. ")", 3) end
  if not (number > -MAX_INTEGER and number < MAX_INTEGER) then
    refuse("positions and counts in a script must be below 2^30")
  end
  return (math.modf(number))
end

local function length(list)
  if type(list) ~= "table" then
    error("bad argument (table expected, got " .. type(list) .. ")", 3)
  end
  return #list
end

-- Errors. A script cannot catch the end of its budget, which arrives as a userdata or as Lua's
-- memory error.

local function pack(...)
  return { n = select("#", ...), ... }
end

local function packed_call(body, ...)
  return pack(body(...))
end

-- The results travel in a table: after many results, pcall overruns its stack frame by one slot.
local function attempt(body, ...)
  local ok, result = pcall(packed_call, body, ...)
  if ok then return true, result end
  if result == "not enough memory" or type(result) == "userdata" then error(result, 0) end
  charge(20)
  return false, result
end

local function guarded_pcall(body, ...)
  local ok, result = attempt(body, ...)
  if ok then return true, unpack(result, 1, result.n) end
  local message = type(result) == "table" and rawget(result, "err")
  return false, type(message) == "string" and message or result
end

-- The handler runs after unwinding. Lua would run it inside the hook, where nothing is counted.
local function guarded_xpcall(body, handler)
  local ok, result = attempt(body)
  if ok then return true, unpack(result, 1, result.n) end
  local _, handled = guarded_pcall(handler, result)
  return false, handled
end

-- Strings

local function found(first, ...)
  if first == false then error((...), 0) end
  return first, ...
end

local function captures(subject, first, last, ...)
  if not first then return nil end
  if select("#", ...) == 0 then return sub(subject, first, last) end
  return ...
end

local strings = pick(string, "byte char format len lower reverse sub upper", {})

function strings.find(subject, pattern, init, plain)
  return found(search(text(subject), text(pattern), integer(init, 1), plain))
end

function strings.match(subject, pattern, init)
  subject = text(subject)
  return captures(subject, found(search(subject, text(pattern), integer(init, 1))))
end

function strings.gmatch(subject, pattern)
  subject, pattern = text(subject), text(pattern)
  if sub(pattern, 1, 1) == "^" then pattern = "%" .. pattern end
  local at = 1
  local function advance(first, last, ...)
    at = first and math.max(first, last) + 1 or math.huge
    return captures(subject, first, last, ...)
  end
  return function()
    if at <= #subject + 1 then return advance(found(search(subject, pattern, at))) end
  end
end

local function expand(template, whole, groups)
  local parts, at = {}, 1
  while true do
    local escape = search(template, "%", at, true)
    if not escape then return concat(parts) .. sub(template, at) end
    local part = sub(template, escape + 1, escape + 1)
    if part == "0" then
      part = whole
    elseif tonumber(part) then
      part = groups[tonumber(part)] or error("invalid capture index", 0)
    end
    parts[#parts + 1] = sub(template, at, escape - 1)
    parts[#parts + 1] = part
    at = escape + 2
  end
end

local function replace(replacement, whole, groups)
  if type(replacement) == "function" then return replacement(unpack(groups)) or whole end
  if type(replacement) == "table" then return replacement[groups[1]] or whole end
  return expand(text(replacement), whole, groups)
end

function strings.gsub(subject, pattern, replacement, limit)
  subject, pattern = text(subject), text(pattern)
  limit = integer(limit, #subject + 1)
  if sub(pattern, 1, 1) == "^" then limit = math.min(limit, 1) end
  local parts, at, count = {}, 1, 0
  while count < limit and at <= #subject + 1 do
    local match = { found(search(subject, pattern, at)) }
    local first, last = match[1], match[2]
    if not first then break end
    local groups = { captures(subject, unpack(match)) }
    parts[#parts + 1] = sub(subject, at, first - 1)
    parts[#parts + 1] = text(replace(replacement, sub(subject, first, last), groups))
    if last < first then parts[#parts + 1] = sub(subject, first, first) end
    at, count = math.max(first, last) + 1, count + 1
  end
  parts[#parts + 1] = sub(subject, at)
  return concat(parts), count
end

function strings.rep(piece, count)
  piece, count = text(piece), integer(count)
  if piece == "" then return "" end
  charge(#piece * count / 64)
  return string.rep(piece, count)
end

-- Tables. With a few sparse keys, a table's length can be in the billions.

local tables = pick(table, "concat getn maxn", {})

function tables.insert(list, ...)
  if select("#", ...) == 2 then charge((length(list) - integer((...))) / 2) end
  return table.insert(list, ...)
end

function tables.remove(list, position)
  if position ~= nil then charge((length(list) - integer(position)) / 2) end
  return table.remove(list, position)
end

-- Comparing in Lua lets the hook run.
function tables.sort(list, is_less)
  integer(length(list))
  table.sort(list, function(a, b)
    if is_less then return (is_less(a, b)) end
    return a < b
  end)
end

local function guarded_unpack(list, first, last)
  return unpack(list, integer(first, 1), integer(last, length(list)))
end

-- Redis

local redis = {
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REDIS_VERSION = "7.0.15", REDIS_VERSION_NUM = 0x07000f,
}

local function check_words(count)
  if count > MAX_COMMAND_WORDS then
    refuse("a command in a script has at most " .. MAX_COMMAND_WORDS .. " words")
  end
end

function redis.call(...)
  check_words(select("#", ...))
  local failed, reply = command(...)
  if failed then error(reply) end
  return reply
end

function redis.pcall(...)
  check_words(select("#", ...))
  local _, reply = command(...)
  return reply
end

local function invalid_arguments()
  return { err = "ERR wrong number or type of arguments" }
end

function redis.status_reply(message)
  return type(message) == "string" and { ok = message } or invalid_arguments()
end

-- As in Redis, a single word is a message and not a code.
function redis.error_reply(message)
  if type(message) ~= "string" then return invalid_arguments() end
  if sub(message, 1, 1) == "-" then message = sub(message, 2) end
  return { err = search(message, " ", 1, true) and message or "ERR " .. message }
end

function redis.sha1hex(value)
  local is_text = type(value) == "string" or type(value) == "number"
  return host.sha1hex(is_text and text(value) or "")
end

function redis.log(level, ...)
  if select("#", ...) == 0 then error("redis.log() requires two arguments or more.", 0) end
  level = tonumber(level) or error("First argument must be a number (log level).", 0)
  if not (level > -1 and level < 4) then error("Invalid debug level.", 0) end
  local parts = pack(...)
  for at = 1, parts.n do parts[at] = sub(tostring(parts[at]), 1, 128) end
  host.log(concat(parts, " "))
end

-- Only a script's effects are ever replicated.
function redis.replicate_commands()
  return true
end

-- JSON

local function converted(value, failure)
  if failure then error(failure, 0) end
  return value
end

local cjson = { null = host.null }

function cjson.encode(...)
  if select("#", ...) ~= 1 then error("bad argument to 'encode' (expected 1 argument)", 2) end
  return converted(host.encode(...))
end

function cjson.decode(...)
  if select("#", ...) ~= 1 then error("bad argument to 'decode' (expected 1 argument)", 2) end
  return converted(host.decode(text(...)))
end

-- Bits

local function number(value)
  return tonumber(value or false) or error("bad argument (number expected, got " .. type(value) .. ")", 3)
end

local bit = {}

for name in string.gmatch("tobit bnot bswap", "%S+") do
  bit[name] = function(value) return host[name](number(value), 0) end
end

for name in string.gmatch("lshift rshift arshift rol ror", "%S+") do
  bit[name] = function(value, count) return host[name](number(value), number(count)) end
end

for name in string.gmatch("band bor bxor", "%S+") do
  bit[name] = function(first, ...)
    local result, others = host.tobit(number(first), 0), pack(...)
    for at = 1, others.n do result = host[name](result, number(others[at])) end
    return result
  end
end

function bit.tohex(value, digits)
  digits = bit.tobit(digits or 8)
  local hex = string.format(digits < 0 and "%08X" or "%08x", bit.tobit(value) % 2 ^ 32)
  return sub(hex, 9 - math.min(math.abs(digits), 8))
end

-- Globals

local maths = pick(math, [[
  abs acos asin atan atan2 ceil cos cosh deg exp floor fmod frexp huge ldexp log log10 max min
  mod modf pi pow rad sin sinh sqrt tan tanh
]], {})

local globals = pick(_G, [[
  _VERSION assert error getmetatable ipairs rawequal rawset select setmetatable tonumber tostring
]], {
  next = on_tables(next),
  pairs = on_tables(pairs),
  rawget = on_tables(rawget),
  type = type_of,
  pcall = guarded_pcall,
  xpcall = guarded_xpcall,
  unpack = guarded_unpack,
  bit = read_only(bit),
  cjson = read_only(lack(cjson, "cjson.", [[
    _NAME _VERSION decode_invalid_numbers decode_max_depth encode_invalid_numbers
    encode_keep_buffer encode_max_depth encode_number_precision encode_sparse_array new
  ]])),
  math = read_only(lack(maths, "math.", "random randomseed")),
  redis = read_only(lack(redis, "redis.", [[
    REPL_ALL REPL_AOF REPL_NONE REPL_REPLICA REPL_SLAVE acl_check_cmd breakpoint debug set_repl
    setresp
  ]])),
  string = read_only(lack(strings, "string.", "dump gfind")),
  table = read_only(lack(tables, "table.", "foreach foreachi setn")),
})

lack(globals, "", "_G cmsgpack collectgarbage coroutine gcinfo load loadstring struct", function(name)
  error("Script attempted to access nonexistent global variable '" .. name .. "'", 0)
end)

local string_meta = getmetatable("")
string_meta.__index, string_meta.__metatable = strings, false

local function first_result(script)
  return (script())
end

local function protected_call(script)
  return pcall(first_result, script)
end

return setmetatable({}, { __index = globals, __newindex = refuse_write }), globals, protected_call
