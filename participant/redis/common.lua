-- common: the start of every script. Times are the server's, in ms. The keys are assent:RESOURCE:NAME.
local META = KEYS[1]     -- hash: format; cutoff, the time of the newest deleted receipt; see also check.lua
local PREPARED = KEYS[2] -- hash: gid -> time
local COMMANDS = KEYS[3] -- hash: gid -> an array of commands, each an array of words, in MessagePack
local RECEIPTS = KEYS[4] -- hash: gid -> "TIME STATE [TEXT]"
local EXPIRY = KEYS[5]   -- list: the gids of the receipts, oldest first
local FORMAT = '1'

local meta = redis.call('HMGET', META, 'format', 'cutoff', 'server')
if meta[1] and meta[1] ~= FORMAT then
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

local function describe(i, command, problem)
  local text = string.format('command %d (%s %s): ', i, command[1], string.sub(command[2], 1, 60))
  return (string.gsub(string.sub(text .. problem, 1, 200), '[^ -~]', '?'))
end

-- Returns the error of a reply from redis.pcall(), or nil.
local function error_of(reply)
  return type(reply) == 'table' and reply.err or nil
end

local function find_forbidden(commands)
  for i, command in ipairs(commands) do
    if not redis.acl_check_cmd(unpack(command)) then
      return describe(i, command, "the ACL of the agent's user forbids it; change that with ACL SETUSER")
    end
  end
end

-- Redis undoes nothing after an error. So the receipt comes first, and no command can run twice.
local function apply(gid, commands)
  local failures, first = 0, nil
  write_receipt(gid, 'committed')
  for i, command in ipairs(commands) do
    local problem = error_of(redis.pcall(unpack(command)))
    if problem then
      failures, first = failures + 1, first or describe(i, command, problem)
    end
  end
  if failures == 0 then
    return {'committed', ''}
  end
  local state = failures == #commands and 'failed' or 'partial'
  local text = string.format('%d of %d commands failed, first %s', failures, #commands, first)
  redis.call('HSET', RECEIPTS, gid, digits(now) .. ' ' .. state .. ' ' .. text)
  return {state, text}
end

