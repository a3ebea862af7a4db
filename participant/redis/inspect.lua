-- inspect: describes a branch without its values.
-- Arguments: the gid, and how many commands to list.
-- Reply: the branch's state, the number of its commands, and the name and first key of each listed one.
local KEY_SIZE = 100
local gid, limit = ARGV[1], tonumber(ARGV[2])

local function escape(key)
  local text = string.gsub(string.sub(key, 1, KEY_SIZE), '[^!-[%]^-~]', function(byte)
    return string.format('\\x%02x', string.byte(byte))
  end)
  return #key > KEY_SIZE and text .. '...' or text
end

local state = look_up(gid)
local packed = redis.call('HGET', COMMANDS, gid)
local commands = packed and cmsgpack.unpack(packed) or {}
local reply = {state, digits(#commands)}
for i = 1, math.min(#commands, limit) do
  reply[#reply + 1] = commands[i][1]
  reply[#reply + 1] = escape(key_of(commands[i]))
end
return reply
