-- Add a reader to a lock, unless a writer holds it or another waiter has the turn.
-- KEYS: lock; then those of turn.lua
-- ARGV: token, ttl ms; then those of turn.lua
-- reply: 1 the caller is a reader, 0 refused
-- include lib/turn.lua

local now = clock()
local what = kind(KEYS[1], now)
if what == 'shared' and redis.call('ZSCORE', KEYS[1], SHARED .. ARGV[1]) then --mutant:LateReader false
  return 1 -- a late or repeated acquire must not shorten a lease that a renewal has extended
end

if what ~= 'none' and what ~= 'shared' then
  return 0
end

-- A reader that could not be removed would pass for a holder. So the first one tries what its release needs, and fails
-- here if the server lacks one of these commands.
if what == 'none' then
  redis.call('ZADD', KEYS[1], 'XX', 0, '') -- changes nothing; a full server checks only a script's first write
  redis.call('ZRANGE', KEYS[1], 0, 0)
  redis.call('ZRANGEBYSCORE', KEYS[1], 0, 0)
  redis.call('ZSCORE', KEYS[1], '')
  redis.call('ZREM', KEYS[1], '')
end

-- read, from lib/shared.lua, adds the reader.
local ttl = tonumber(ARGV[2])
read(KEYS[1], ARGV[1], now + ttl, ttl)
return 1
