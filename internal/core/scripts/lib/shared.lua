-- Shared by all scripts that handle readers. A lock that readers hold is a sorted set at the lock's own key, so a
-- writer's SET NX fails. Its members are the readers, scored by expiry in ms of this server's TIME.
local SHARED = 'shared:'

-- Return TIME in ms.
local function clock()
  local t = redis.call('TIME')
  return tonumber(t[1]) * 1000 + math.floor(tonumber(t[2]) / 1000)
end

-- Return the type of a lock's key, or 'shared' for a set of readers. Expired readers are removed. Another application's
-- sorted set is left alone.
local function kind(lock, now)
  local what = redis.call('TYPE', lock)['ok']
  if what ~= 'zset' or string.sub(redis.call('ZRANGE', lock, 0, 0)[1], 1, #SHARED) ~= SHARED then
    return what
  end

  -- Redis deletes the key with its last member.
  for _, who in ipairs(redis.call('ZRANGEBYSCORE', lock, '-inf', string.format('(%.0f', now))) do
    redis.call('ZREM', lock, who)
  end
  return redis.call('EXISTS', lock) == 1 and 'shared' or 'none'
end

-- Set a reader's expiry to till, and raise the key's TTL to at least ttl. The TTL is never shortened while there are
-- other readers: if the server stalled between TIME and PEXPIRE, they would lose the length of the stall.
local function read(lock, who, till, ttl)
  redis.call('ZADD', lock, string.format('%.0f', till), SHARED .. who)
  if redis.call('PTTL', lock) < ttl then
    redis.call('PEXPIRE', lock, ttl)
  end
end
