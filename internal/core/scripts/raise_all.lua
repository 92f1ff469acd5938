-- Raise the counters of several locks as raise.lua does, all or none.
-- KEYS: n locks, n counters
-- ARGV: token, fencing token, limit in µs ahead of this server's TIME, counter ttl ms, n
-- reply: 1 all counters are at least the fencing token, 0 the caller does not hold all locks, 2 too far ahead
local n, fence = tonumber(ARGV[5]), tonumber(ARGV[2])
for i = 1, n do
  if redis.pcall('GET', KEYS[i]) ~= ARGV[1] then
    return 0
  end
end
local t = redis.call('TIME')
local low, most = {}, t[1] * 1000000 + t[2] + ARGV[3]
for i = n + 1, 2 * n do
  local last = tonumber(redis.call('GET', KEYS[i]) or '0')
  if not last or last < fence then
    if fence > (last and last > most and last + ARGV[3] or most) then
      return 2
    end
    low[#low + 1] = KEYS[i]
  end
end
for _, key in ipairs(low) do
  redis.call('SET', key, ARGV[2], 'PX', ARGV[4])
end
return 1
