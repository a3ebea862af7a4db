-- apply: checks and runs a branch's commands. It precedes prepare and finish.
-- A script is the command EVAL with its SHA-256 in place of its source.
local KEY_STEP = {DEL = 1, UNLINK = 1, MSET = 2}
local sources, functions = {}, {} -- by digest

local function describe(i, command, problem)
  local text = string.format('command %d (%s %s): ', i, command[1], string.sub(key_of(command), 1, 60))
  return (string.gsub(string.sub(text .. problem, 1, 200), '[^ -~]', '?'))
end

-- Returns the error of a reply from redis.pcall(), or nil.
local function error_of(reply)
  return type(reply) == 'table' and rawget(reply, 'err') or nil
end

local function get_source(digest)
  sources[digest] = sources[digest] or redis.call('HGET', META, 'script:' .. digest)
  return sources[digest]
end

-- A script must neither move the rest of the branch to another database nor change Assent's keys.
local function confine(call)
  return function(name, ...)
    local words, upper = {...}, string.upper(name)
    if upper == 'SELECT' then
      error('a script in a branch cannot SELECT', 0)
    end
    for i = 1, KEY_STEP[upper] and #words or 1, KEY_STEP[upper] or 1 do
      if upper ~= 'PUBLISH' and type(words[i]) == 'string' and string.sub(words[i], 1, 7) == 'assent:' then
        error('keys that begin with "assent:" belong to Assent', 0)
      end
    end
    return call(name, ...)
  end
end

-- A script cannot call EVAL, so the source becomes a function of this one. Raises if it does not compile.
local function compile(digest)
  if not functions[digest] then
    local source = get_source(digest) or error('its source is missing from ' .. META, 0)
    local body, problem = loadstring('local KEYS, ARGV, redis, server, _G = ...; ' .. source, '=source')
    functions[digest] = body or error(problem, 0)
  end
  return functions[digest]
end

local function run_script(command)
  local last_key = 3 + command[3]
  local api = {call = confine(redis.call), pcall = confine(redis.pcall), set_repl = false, setresp = false}
  local g = {KEYS = {unpack(command, 4, last_key)}, ARGV = {unpack(command, last_key + 1)}, redis = api, server = api}
  setmetatable(api, {__index = redis})
  return compile(command[2])(g.KEYS, g.ARGV, api, api, setmetatable(g, {__index = _G}))
end

local function exists(key)
  return redis.call('TYPE', key).ok ~= 'none'
end

-- Returns the command's error, or nil.
local function run(command)
  if command[1] == 'RESERVE' then
    return exists(command[2]) and 'another client has created the key since the vote' or nil
  elseif command[1] ~= 'EVAL' then
    return error_of(redis.pcall(unpack(command)))
  end
  local ok, reply = pcall(run_script, command)
  local problem = error_of(reply)
  if problem or not ok then
    problem = problem or reply
    return type(problem) == 'string' and problem or 'it failed with a ' .. type(problem) -- tostring() could raise
  end
end

-- Returns a command that the ACL forbids, among those that the source names, as in redis.call("GET", key).
local function find_forbidden_call(source)
  local seen = {[''] = true, publish = true, spublish = true} -- the ACL judges these by their channel
  local _, at = string.find(source, 'call(', 1, true)
  while at do
    local name = string.lower(string.match(source, '^%s*["\'](%a+)["\']', at + 1) or '')
    if not seen[name] then
      seen[name] = true
      if is_allowed(name) == false then
        return name
      end
    end
    _, at = string.find(source, 'call(', at, true)
  end
end

local function find_forbidden(commands)
  local checked = {}
  for i, command in ipairs(commands) do
    if not redis.acl_check_cmd(command[1] == 'RESERVE' and 'TYPE' or command[1], unpack(command, 2)) then
      return describe(i, command, "the ACL of the agent's user forbids it; change that with ACL SETUSER")
    elseif command[1] == 'EVAL' and not checked[command[2]] then
      checked[command[2]] = true
      local name = find_forbidden_call(get_source(command[2]) or '')
      if name then
        return describe(i, command, "the ACL of the agent's user lacks +" .. name .. '; add it with ACL SETUSER')
      end
    end
  end
end

-- Redis undoes nothing after an error. So the receipt comes first, and no command can run twice.
local function apply(gid, commands)
  local failures, first, may_have_written = 0, nil, false
  write_receipt(gid, 'committed')
  for i, command in ipairs(commands) do
    local problem = run(command)
    if problem then
      failures, first = failures + 1, first or describe(i, command, problem)
    end
    may_have_written = may_have_written or not problem or command[1] == 'EVAL'
  end
  if failures == 0 then
    return {'committed', ''}
  end
  local state = may_have_written and 'partial' or 'failed'
  local text = string.format('%d of %d commands failed, first %s', failures, #commands, first)
  redis.call('HSET', RECEIPTS, gid, digits(now) .. ' ' .. state .. ' ' .. text)
  return {state, text}
end

