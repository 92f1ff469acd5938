-- Renew a lock. The not-after time prevents a renewal that was stuck in a hung server from reviving the key (hazards
-- H3, H4).
-- KEYS: lock, mark (the lock again, if an absent key is never to be set) [, label]
-- ARGV: token, ttl ms, not-after in µs of this server's TIME (0 = none) [, label]
-- reply: {1} extended, {2} set again, {0} another holder, {3, TIME µs} stale, {4} broken
local stamp = tonumber(ARGV[3])
if stamp > 0 then
  local t = redis.call('TIME')
  local now = tonumber(t[1]) * 1000000 + tonumber(t[2])
  if now > stamp then
    return {3, now}
  end
end
local ttl = tonumber(ARGV[2])
local holder = redis.pcall('GET', KEYS[1])
if type(holder) == 'table' and not string.find(holder['err'], 'WRONGTYPE') then
  return holder
end
local code = 1
if holder == ARGV[1] then
  -- Write even if the TTL is unchanged. A server that is out of memory accepts PEXPIRE, but accepts the label's SET
  -- only from a script that has already written.
  redis.call('PEXPIRE', KEYS[1], math.max(ttl, redis.call('PTTL', KEYS[1])))
elseif holder then
  return {0}
elseif KEYS[2] == KEYS[1] or redis.call('GET', KEYS[2]) == ARGV[1] then
  return {4}
else
  redis.call('SET', KEYS[1], ARGV[1], 'PX', ttl)
  code = 2
end
if KEYS[3] then
  redis.call('SET', KEYS[3], ARGV[4], 'PX', math.max(ttl, redis.call('PTTL', KEYS[1])))
end
return {code}
