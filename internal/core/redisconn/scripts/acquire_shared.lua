-- A lock for one more reader: unless a writer holds it, or an older client's writer waits for it
-- and has claimed it. It stands behind turn.lua.
-- KEYS: lock, claim
-- ARGV: token, ttl ms
-- reply: 1 the caller reads, 0 not
local now = clock()
local what = kind(KEYS[1], now)
if what == 'shared' and redis.call('ZSCORE', KEYS[1], SHARED .. ARGV[1]) then
  return 1 -- an acquire that is late or repeated must not shorten what a renewal has prolonged
end
if what ~= 'none' and what ~= 'shared' or redis.call('EXISTS', KEYS[2]) > 0 then
  return 0
end
local ttl = tonumber(ARGV[2])
read(KEYS[1], ARGV[1], now + ttl, ttl)
return 1
