-- finish: ends a branch, unless it has a receipt.
-- Arguments: the action and the gid. 'commit' and 'rollback' end a prepared branch, and 'fence' leaves it. The
-- last two make sure that an unknown branch is never prepared. 'fence' may add when the branch began.
-- Reply: the branch's state, a text, and the server's id. The state can also be 'forbidden' (still prepared),
-- or 'expired' (its receipt may have been deleted).
local action, gid, began = ARGV[1], ARGV[2], tonumber(ARGV[3])
local state, text = look_up(gid)

local function free_reserved_keys(commands)
  for _, command in ipairs(commands) do
    if command[1] == 'RESERVE' then
      redis.call('HDEL', META, 'reserved:' .. command[2])
    end
  end
end

if state == 'prepared' and action == 'commit' then
  local packed = redis.call('HGET', COMMANDS, gid)
  if not packed then
    write_receipt(gid, 'fenced')
    return {'fenced', '', server}
  end
  local commands = cmsgpack.unpack(packed)
  text = find_forbidden(commands)
  if text then
    return {'forbidden', text}
  end
  free_reserved_keys(commands)
  return apply(gid, commands)
elseif state == 'prepared' and action == 'rollback' then
  local packed = format >= FORMAT_WITH_RESERVE and redis.call('HGET', COMMANDS, gid)
  free_reserved_keys(packed and cmsgpack.unpack(packed) or {})
  state = 'aborted'
  write_receipt(gid, state)
elseif state == 'unknown' and action ~= 'commit' and not (began and began <= cutoff) then
  state, now = 'fenced', math.max(now, began or 0)
  write_receipt(gid, state)
end
if (state == 'unknown' or state == 'fenced') and began and began <= cutoff then
  state = 'expired'
end
return {state, text, server}
