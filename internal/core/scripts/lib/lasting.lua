-- The lasting keys of jobs. Under a volatile-* policy a server evicts any key that has a TTL, so these have none. A
-- sorted set, the index, has the end of each in ms of this server's TIME, and every call for a job clears some that
-- have ended. They are not in KEYS, but share the index's hash tag.
-- reads: index, or nil if the records are to have a TTL; now, in ms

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
local can_sweep = index and pcall(sweep) -- a read must work on a server that refuses writes

-- Write a lasting key. On a server that lacks sorted sets nothing would clear it, so there it gets a TTL after all.
local function keep(key, value, ttl)
  local is_listed = can_sweep and type(redis.pcall('ZADD', index, string.format('%.0f', now + ttl), key)) == 'number'
  if is_listed then --mutant:EvictableRecord false
    redis.call('SET', key, value)
  else
    redis.call('SET', key, value, 'PX', ttl)
  end
end
