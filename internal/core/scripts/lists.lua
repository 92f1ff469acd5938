-- Read and update the node lists that a deployment's clients use. They are a sorted set, scored by the last use in ms
-- of this server's TIME. Clients compare them and warn, since the quorums of different lists may not overlap.
-- KEYS: lists
-- ARGV: a list that is in use ('' = only read), ms for which a list is kept, not-after for the write in µs of TIME
-- reply: TIME µs, then the 32 most recent lists, each followed by its last use
local t = redis.call('TIME')
local now = string.format('%s%06d', t[1], t[2])
local ms = string.sub(now, 1, -4)

-- A write that arrives late must not record a list as in use now.
if ARGV[1] ~= '' and tonumber(now) <= tonumber(ARGV[3]) then
  local function forget(from, to)
    for _, list in ipairs(redis.call('ZRANGEBYSCORE', KEYS[1], from, to)) do
      redis.call('ZREM', KEYS[1], list)
    end
  end
  forget('-inf', string.format('(%.0f', ms - ARGV[2]))
  forget('(' .. ms, '+inf') -- written before the clock was set back

  redis.call('ZADD', KEYS[1], ms, ARGV[1])
  while redis.call('ZCARD', KEYS[1]) > 32 do
    redis.call('ZPOPMIN', KEYS[1])
  end
  redis.call('PEXPIRE', KEYS[1], ARGV[2])
end

local all = redis.call('ZRANGE', KEYS[1], -32, -1, 'WITHSCORES')
table.insert(all, 1, now)
return all
