-- What the scripts share that know of readers: it stands in front of each of them. A
-- lock that readers hold is a sorted set at the lock's own key, so that no SET NX of
-- a writer passes: who reads, and the ms of this server's TIME until which it does.
local SHARED = 'shared:'

-- The ms of TIME.
local function clock()
  local t = redis.call('TIME')
  return tonumber(t[1]) * 1000 + math.floor(tonumber(t[2]) / 1000)
end

-- What stands at a lock: its type, or 'shared' for a set of readers. Those whose time
-- is up are removed. A set of somebody else's is left alone.
local function kind(lock, now)
  local what = redis.call('TYPE', lock)['ok']
  if what ~= 'zset' or string.sub(redis.call('ZRANGE', lock, 0, 0)[1], 1, #SHARED) ~= SHARED then
    return what
  end
  for _, who in ipairs(redis.call('ZRANGEBYSCORE', lock, '-inf', string.format('(%.0f', now))) do
    redis.call('ZREM', lock, who)
  end
  return redis.call('EXISTS', lock) == 1 and 'shared' or 'none'
end

-- Let a reader read until then, and the lock stand for at least so long. It is never
-- shortened under others: a server that stopped between TIME and PEXPIRE would take
-- from their time what it slept.
local function read(lock, who, till, ttl)
  redis.call('ZADD', lock, string.format('%.0f', till), SHARED .. who)
  if redis.call('PTTL', lock) < ttl then
    redis.call('PEXPIRE', lock, ttl)
  end
end

