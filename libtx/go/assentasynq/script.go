package assentasynq

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// replyQueued is what asynq's scripts return for a new task.
const replyQueued = 1

// A scriptCall is an EVAL of asynq.
type scriptCall struct {
	source string
	keys   []string
	args   []any // each is a []byte, and not nil
}

// parseCall reads the words of Client.Eval. It encodes the arguments as go-redis would.
func parseCall(words []any) (scriptCall, error) {
	call, keyCount := scriptCall{source: words[1].(string)}, words[2].(int)
	for _, key := range words[3 : 3+keyCount] {
		call.keys = append(call.keys, key.(string))
	}
	for _, arg := range words[3+keyCount:] {
		data := []byte{}
		switch v := arg.(type) {
		case string:
			data = append(data, v...)
		case []byte:
			data = append(data, v...)
		case int:
			data = strconv.AppendInt(data, int64(v), 10)
		case int64:
			data = strconv.AppendInt(data, v, 10)
		default:
			return call, fmt.Errorf("an argument of the type %T", arg)
		}
		call.args = append(call.args, data)
	}
	return call, nil
}

func (c scriptCall) digest() string { return fmt.Sprintf("%x", sha256.Sum256([]byte(c.source))) }

// A rehearsal is what a script would do if it ran now.
type rehearsal struct {
	reply    int64
	writes   bool     // it gets past its checks for a duplicate
	freeKeys []string // the keys that those checks have found missing
}

// These lines surround the script's source, and give it a redis.call that writes nothing. asynq expects the reply at
// once, but the real script runs only at the commit. ARGV[1] has a digit for each key, which is 1 if the key counts as
// present.
const (
	beforeSource = `
local server, marks, ARGV, writes, free = redis, ARGV[1], {unpack(ARGV, 2)}, 0, {}
local function exists(key)
	for i = 1, #KEYS do
		if KEYS[i] == key and string.sub(marks, i, i) == '1' then return true end
	end
	if server.call('EXISTS', key) == 1 then return true end
	free[#free + 1] = key
	return false
end
local redis = {}
function redis.call(name, key, _, option)
	if name == 'EXISTS' then
		return exists(key) and 1 or 0
	elseif name == 'SET' and option == 'NX' then
		return not exists(key) and {ok = 'OK'}
	elseif name == 'HSET' or name == 'LPUSH' or name == 'SADD' or name == 'ZADD' then
		writes = 1
		return 1
	end
	error('a script of asynq calls ' .. name .. '; use a release of asynq that Assent supports')
end
local function script()
`
	afterSource = `
end
local reply = script()
return {reply, writes, unpack(free)}
`
)

// rehearse runs the script read-only.
func (c scriptCall) rehearse(ctx context.Context, rdb *redis.Client, marks string) (result rehearsal, err error) {
	script := redis.NewScript(beforeSource + c.source + afterSource)
	values, err := script.RunRO(ctx, rdb, c.keys, append([]any{marks}, c.args...)...).Slice()
	if err != nil {
		return result, err
	}
	isNumber := false
	if len(values) >= 2 {
		result.reply, isNumber = values[0].(int64)
	}
	if !isNumber {
		return result, fmt.Errorf("a script of asynq has returned %v; use a release of asynq that Assent supports", values)
	}
	result.writes = values[1] == int64(1)
	for _, key := range values[2:] {
		result.freeKeys = append(result.freeKeys, key.(string))
	}
	return result, nil
}
