-- common: the start of every script. Times are the server's, in ms. The keys are assent:RESOURCE:NAME.
local META = KEYS[1]     -- hash: format; cutoff, the time of the newest deleted receipt; script:DIGEST; see check.lua;
                         -- and reserved:KEY -> the gid of the prepared branch that has reserved the key
local PREPARED = KEYS[2] -- hash: gid -> time
local COMMANDS = KEYS[3] -- hash: gid -> an array of commands, each an array of words, in MessagePack
local RECEIPTS = KEYS[4] -- hash: gid -> "TIME STATE [TEXT]"
local EXPIRY = KEYS[5]   -- list: the gids of the receipts, oldest first
local FORMAT, FORMAT_WITH_SCRIPTS, FORMAT_WITH_RESERVE = 1, 2, 3 -- the first branch that needs a later one raises it

local meta = redis.call('HMGET', META, 'format', 'cutoff', 'server')
local format = tonumber(meta[1] or FORMAT)
if not format or format > FORMAT_WITH_RESERVE then
  return redis.error_reply('ERR ' .. META .. ' has format ' .. meta[1] .. '; upgrade this agent')
end
local cutoff, server = tonumber(meta[2]) or 0, meta[3] or ''
local clock = redis.call('TIME')
local now = math.max(clock[1] * 1000 + math.floor(clock[2] / 1000), cutoff + 1)

local function digits(number)
  return string.format('%.0f', number)
end

-- Returns the state, a text and a time. The states are unknown, prepared, and those of a receipt: committed,
-- partial (some commands failed), failed (all did), aborted, and fenced (it was never prepared here).
local function look_up(gid)
  local receipt = redis.call('HGET', RECEIPTS, gid)
  if receipt then
    local time, state, text = string.match(receipt, '^(%d+) (%a+) ?(.*)')
    return state, text, time
  end
  local time = redis.call('HGET', PREPARED, gid)
  return time and 'prepared' or 'unknown', '', time or '0'
end

-- Nothing here may fail once the receipt exists, because the branch's commands would then never run.
local function write_receipt(gid, state)
  assert(redis.acl_check_cmd('HDEL', PREPARED, gid), "the ACL of the agent's user forbids HDEL")
  redis.call('RPUSH', EXPIRY, gid)
  redis.call('HSET', RECEIPTS, gid, digits(now) .. ' ' .. state)
  redis.call('HDEL', PREPARED, gid)
  redis.pcall('HDEL', COMMANDS, gid) -- a commit in one phase has not seen this key's type
end

-- Returns a command's first key or its channel, or the digest of a script that has no keys.
local function key_of(command)
  return command[1] == 'EVAL' and command[3] ~= '0' and command[4] or command[2]
end

-- Returns whether the ACL allows a command, or nil if the server does not know it.
-- Some servers raise an error for a wrong number of arguments, so this tries fewer until it gets an answer. It must
-- begin with many: Valkey 9.1 does not count them, and can crash when it looks for the keys of a short command.
local function is_allowed(command)
  if command == 'eval' then -- it runs this script
    return true
  end
  local words = {string.match(command, '^%a+'), string.match(command, '|(%a+)') or META, META, META, META}
  for n = #words, 1, -1 do
    local ok, allowed = pcall(redis.acl_check_cmd, unpack(words, 1, n))
    if ok then
      return allowed
    end
  end
end

