-- mark: sends a write to the replicas, and changes nothing. From Redis 7.2 on, WAIT covers only the replication
-- stream up to its own connection's last write. Replicas never keep the server's id; see check.lua.
redis.set_repl(redis.REPL_NONE)
redis.call('HSET', META, 'server', server) -- deleting a missing field would send nothing
redis.set_repl(redis.REPL_REPLICA)
redis.call('HDEL', META, 'server')
redis.set_repl(redis.REPL_NONE)
if server ~= '' then
  redis.call('HSET', META, 'server', server)
end
