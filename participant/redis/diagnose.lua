-- diagnose: collects what doctor reports.
-- Arguments: the prefix of the group's gids, the ACL rules that the scripts need, and a branch's commands.
-- Reply: INFO's text, the missing rules of both kinds, this group's old branches, and those of other groups.
local OLD_MS, NAMED = 3600000, 10
local prefix = ARGV[1]

local function find_missing(commands)
  local missing = {}
  for command in string.gmatch(string.lower(commands), '[%a|]+') do
    missing[#missing + 1] = not is_allowed(command) and '+' .. command or nil
  end
  return table.concat(missing, ' ')
end

local old, foreign = {}, {}
local all = redis.call('HGETALL', PREPARED)
for i = 1, #all, 2 do
  local list = string.sub(all[i], 1, #prefix) ~= prefix and foreign or now - all[i + 1] > OLD_MS and old
  if list and #list <= NAMED then
    list[#list + 1] = #list < NAMED and string.gsub(string.sub(all[i], 1, 100), '[^ -~]', '?') or '...'
  end
end
return {redis.call('INFO', 'memory', 'replication'), find_missing(ARGV[2]), find_missing(ARGV[3]),
        table.concat(old, ', '), table.concat(foreign, ', ')}
