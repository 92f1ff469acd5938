-- Renew a reader's lease as extend.lua does. A reader that is not in the set counts as an absent lock, even if there
-- are other readers. A waiting writer's claim does not affect existing readers.
-- KEYS: lock, mark
-- ARGV: token, ttl ms, not-after in µs of this server's TIME (0 = none)
-- reply: {1} extended, {2} set again, {0} another holder, {3, TIME µs} stale, {4} broken
-- include lib/shared.lua

-- A renewal that was stuck in a hung server must not revive a lease that its holder has given up.
local t = redis.call('TIME')
local micros, stamp = tonumber(t[1]) * 1000000 + tonumber(t[2]), tonumber(ARGV[3])
if stamp > 0 and micros > stamp then
  return {3, micros}
end

local now = math.floor(micros / 1000)
local what, ttl = kind(KEYS[1], now), tonumber(ARGV[2])
if what ~= 'none' and what ~= 'shared' then
  return {0}
end

-- An absent reader is added again, unless break.lua has marked its token.
local had = what == 'shared' and redis.call('ZSCORE', KEYS[1], SHARED .. ARGV[1])
if not had and redis.call('GET', KEYS[2]) == ARGV[1] then
  return {4}
end

if had then -- out of memory, a server accepts PEXPIRE, but ZADD only from a script that has already written
  redis.call('PEXPIRE', KEYS[1], math.max(ttl, redis.call('PTTL', KEYS[1])))
end
-- A renewal never shortens the reader's expiry.
read(KEYS[1], ARGV[1], math.max(now + ttl, tonumber(had or '0')), ttl)
return {had and 1 or 2}
