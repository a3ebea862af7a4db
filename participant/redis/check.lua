-- check: names the server, and deletes old receipts. It runs on each new connection, and then every second.
-- Arguments: how long receipts stay (0: delete none), an unused id, and INFO's master_replid2.
-- Reply: the server's id, its time, and 'more' if further receipts are due.
local BATCH = 1000
local keep, new_id, predecessor = tonumber(ARGV[1]), ARGV[2], ARGV[3]

-- The id must survive a restart, but not a failover. No id of Redis does that. So the id is stored, and only
-- the replicas are told to delete it. A replica that was promoted before it got that has a new predecessor.
local is_promoted = string.find(predecessor, '[^0]') and predecessor ~= redis.call('HGET', META, 'predecessor')
if server == '' or is_promoted then
  server = new_id
  redis.call('HSET', META, 'format', format, 'server', server, 'predecessor', predecessor)
end
redis.set_repl(redis.REPL_REPLICA)
redis.call('HDEL', META, 'server')
redis.set_repl(redis.REPL_NONE)
redis.call('HSET', META, 'server', server)
redis.set_repl(redis.REPL_ALL)

if keep == 0 then
  return {server, digits(now), ''}
end

local function receipt_at(index)
  local gid = redis.call('LINDEX', EXPIRY, index)
  return gid, gid and tonumber((select(3, look_up(gid))))
end

-- A receipt from a time when the clock was far ahead would keep all later ones, so it moves behind them.
local _, last_time = receipt_at(-1)
for _ = 1, BATCH do
  local gid, time = receipt_at(0)
  if gid and time <= now - keep then
    cutoff = math.max(cutoff, time)
    redis.call('HSET', META, 'cutoff', digits(cutoff))
    redis.call('HDEL', RECEIPTS, gid)
  elseif gid and time > now + keep and last_time <= now then
    redis.call('RPUSH', EXPIRY, gid)
  else
    return {server, digits(now), ''}
  end
  redis.call('LPOP', EXPIRY)
end
return {server, digits(now), 'more'}
