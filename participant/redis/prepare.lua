-- prepare: votes on a branch, and then stores or applies it.
-- Arguments: 'prepare' or 'commit', the gid, when the branch began, the id of the only server that may take it
-- or '', and for each command the number of its words and the words. A script's words are EVAL, its digest, its
-- source ('' if an earlier command has it), and the arguments of Redis's EVAL.
-- Reply: the branch's state or 'refused', and a text. 'temporary' follows if a retry can succeed.
local action, gid, began, only_server = ARGV[1], ARGV[2], tonumber(ARGV[3]), ARGV[4]
local SHRINKS = {LREM = 1, LTRIM = 1, SREM = 1, HDEL = 1, ZREM = 1, ZREMRANGEBYSCORE = 1, ZREMRANGEBYRANK = 1,
                 ZREMRANGEBYLEX = 1}
local NUMBER_SIZE = 5120 -- Redis reads no longer text as a number
local CHECKS = {EXISTS = 1, RESERVE = 1}
local FILLER = 'assent:filler'
local FILL = {list = {'RPUSH', FILLER}, set = {'SADD', FILLER}, hash = {'HSET', FILLER, ''},
              zset = {'ZADD', 0, FILLER}}

-- The rehearsal runs the commands on stand-ins, so that Redis itself judges them. A stand-in has its key's
-- type, and only those parts of its value on which an error can depend. No log or replica sees it.
local stand_ins, n_stand_ins = {}, 0

local function scratch(...)
  redis.set_repl(redis.REPL_NONE)
  local reply = redis.call(...)
  redis.set_repl(redis.REPL_ALL)
  return reply
end

local function fill(name, kind)
  scratch(FILL[kind][1], name, unpack(FILL[kind], 2))
end

local function get_stand_in(key)
  if stand_ins[key] then
    return stand_ins[key]
  end
  n_stand_ins = n_stand_ins + 1
  local name, kind = META .. ':' .. n_stand_ins, redis.call('TYPE', key).ok
  stand_ins[key] = {name = name, kind = kind}
  scratch('DEL', name)
  if FILL[kind] then
    fill(name, kind)
  elseif kind == 'string' then
    scratch('SET', name, redis.call('STRLEN', key) <= NUMBER_SIZE and redis.call('GET', key) or FILLER)
  elseif kind == 'stream' then
    local info = redis.call('XINFO', 'STREAM', key)
    scratch('XADD', name, 'MAXLEN', 0, '0-1', FILLER, '')
    for i = 1, #info, 2 do
      if info[i] == 'last-generated-id' then
        scratch('XSETID', name, info[i + 1])
      end
    end
  elseif kind ~= 'none' then
    error('the key has the type ' .. kind .. ' of a module; use another key', 0)
  end
  return stand_ins[key]
end

-- Makes the command's stand-in, with the field, score or expiry on which the command depends.
local function copy_operands(command)
  local name, key = command[1], command[2]
  if name == 'PUBLISH' or name == 'EVAL' or KEY_STEP[name] or CHECKS[name] then
    return
  end
  local s = get_stand_in(key)
  if name == 'HINCRBY' or name == 'HINCRBYFLOAT' then
    local field = command[3]
    if s.kind == 'hash' and redis.call('HEXISTS', key, field) == 1 then
      local is_short = redis.call('HSTRLEN', key, field) <= NUMBER_SIZE
      scratch('HSET', s.name, field, is_short and redis.call('HGET', key, field) or FILLER)
    end
  elseif name == 'ZINCRBY' or name == 'ZADD' then
    local member = command[#command]
    local score = s.kind == 'zset' and redis.call('ZSCORE', key, member)
    if score then
      scratch('ZADD', s.name, score, member)
    end
  elseif #command > 3 and string.find(name, 'EXPIRE') then
    local ttl = redis.call('PTTL', key)
    if ttl > 0 then
      scratch('PEXPIRE', s.name, digits(math.min(ttl, 2 ^ 53)))
    end
  end
end

local function rehearse(command)
  local name, step = command[1], KEY_STEP[command[1]]
  if step then
    -- These cannot fail, so only the keys of other commands matter. A branch can have very many others.
    for i = 2, #command, step do
      if stand_ins[command[i]] then
        scratch(name, stand_ins[command[i]].name, unpack(command, i + 1, i + step - 1))
      end
    end
  elseif name == 'EVAL' then
    -- Its keys and their data are unknown, so it cannot run on stand-ins. A stored source has compiled before.
    if action == 'commit' or redis.call('HEXISTS', META, 'script:' .. command[2]) == 0 then
      compile(command[2])
    end
  elseif name ~= 'PUBLISH' and not CHECKS[name] then
    local stand_in = stand_ins[command[2]].name
    local kind = SHRINKS[name] and scratch('TYPE', stand_in).ok
    scratch(name, stand_in, unpack(command, 3))
    -- The real key may have elements left, and then it keeps its type.
    if FILL[kind] then
      fill(stand_in, kind)
    end
  end
end

local function find_failure(commands)
  local at
  local ok, problem = pcall(function()
    for _, step in ipairs({copy_operands, rehearse}) do
      for i, command in ipairs(commands) do
        at = i
        step(command)
      end
    end
  end)
  for _, s in pairs(stand_ins) do
    scratch('DEL', s.name)
  end
  redis.set_repl(redis.REPL_ALL)
  return not ok and describe(at, commands[at], error_of(problem) or tostring(problem))
end

local function is_taken(key)
  local owner = redis.call('HGET', META, 'reserved:' .. key)
  return exists(key) or owner and look_up(owner) == 'prepared'
end

-- Returns the refusal for the first EXISTS or RESERVE that fails. These see the keys as they are before the branch.
local function check_keys(commands)
  for i, command in ipairs(commands) do
    if command[1] == 'EXISTS' and not exists(command[2]) then
      return {'refused', describe(i, command, 'the key does not exist')}
    elseif command[1] == 'RESERVE' and is_taken(command[2]) then
      return {'refused', describe(i, command, 'another client has taken the key; retry the transaction'), 'temporary'}
    end
  end
end

local function raise_format(needed)
  if format < needed then
    format = needed
    redis.call('HSET', META, 'format', format)
  end
end

local state, text = look_up(gid)
if state ~= 'unknown' then
  return {state, text}
elseif began <= cutoff then
  return {'refused', 'the branch is older than the receipts, so it may have been finished before', 'temporary'}
elseif only_server ~= '' and only_server ~= server then
  return {'refused', 'another server has taken over; retry the transaction', 'temporary'}
end

local commands, i = {}, 5
while i <= #ARGV do
  local n = tonumber(ARGV[i])
  local command = {unpack(ARGV, i + 1, i + n)}
  if command[1] == 'EVAL' then
    local source = table.remove(command, 3)
    sources[command[2]] = sources[command[2]] or source
  end
  commands[#commands + 1] = command
  i = i + n + 1
end
local problem = find_forbidden(commands) or find_failure(commands)
local refusal = problem and {'refused', problem} or check_keys(commands)
if refusal then
  return refusal
elseif action == 'commit' then
  now = math.max(now, began)
  return apply(gid, commands)
end
-- Sources are large and few, so they stay, and the server logs each only once.
for digest, source in pairs(sources) do
  raise_format(FORMAT_WITH_SCRIPTS)
  if redis.call('HEXISTS', META, 'script:' .. digest) == 0 then
    redis.call('HSET', META, 'script:' .. digest, source)
  end
end
for _, command in ipairs(commands) do
  if command[1] == 'RESERVE' then
    raise_format(FORMAT_WITH_RESERVE)
    redis.call('HSET', META, 'reserved:' .. command[2], gid)
  end
end
redis.call('HSET', COMMANDS, gid, cmsgpack.pack(commands))
redis.call('HSET', PREPARED, gid, digits(now))
return {'prepared', ''}
