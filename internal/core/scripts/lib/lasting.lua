-- The lasting keys of jobs. Under a volatile-* policy a server evicts any key that has a TTL, so these have none. A
-- sorted set, the index, has the end of each in ms of this server's TIME, and every call for a job clears some that
-- have ended. They are not in KEYS, but share the index's hash tag.
-- reads: index; now, in ms

-- Write a lasting key. The index comes first, so that no key is left which nothing clears.
local function keep(key, value, ttl)
  redis.call('ZADD', index, string.format('%.0f', now + ttl), key)
  redis.call('SET', key, value)
  --mutant:EvictableRecord redis.call('PEXPIRE', key, ttl)
end

-- Clear the keys that have ended. The limit is on how long one call blocks the server; a run adds at most two.
local function sweep()
  for _, key in ipairs(redis.call('ZRANGEBYSCORE', index, '-inf', string.format('(%.0f', now), 'LIMIT', 0, 32)) do
    -- A client of 0.8 may have written the key since. It then has a TTL, and later runs than the index knows.
    if redis.call('PTTL', key) == -1 then --mutant:SweepsLiveRecord true
      -- include lib/delete.lua
      delete(key)
    end
    redis.call('ZREM', index, key)
  end
end
