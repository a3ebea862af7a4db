-- read: answers a question without writing. The first argument chooses it.
local reply = {}

if ARGV[1] == 'list' then
  -- Argument: a prefix. Reply: the gid and the age of each prepared branch with that prefix, in any order.
  local all = redis.call('HGETALL', PREPARED)
  for i = 1, #all, 2 do
    if string.sub(all[i], 1, #ARGV[2]) == ARGV[2] then
      reply[#reply + 1] = all[i]
      reply[#reply + 1] = digits(math.max(now - all[i + 1], 0))
    end
  end
elseif ARGV[1] == 'states' then
  -- Arguments: gids. Reply: the server's id, the cutoff, and for each gid its state, text and time.
  reply = {server, digits(cutoff)}
  for i = 2, #ARGV do
    local n = #reply
    reply[n + 1], reply[n + 2], reply[n + 3] = look_up(ARGV[i])
  end
end
return reply
