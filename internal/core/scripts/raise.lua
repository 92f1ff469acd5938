-- Raise the counters of a holder's locks to its fencing token, all or none, so that the next holder cannot get a lower
-- one (hazard H35). The limit keeps one clock that is far ahead from raising the counters of all nodes permanently. A
-- counter that is already beyond the limit, as after a move to slower clocks, may rise by the limit again.
-- KEYS: n locks, n counters
-- ARGV: token, fencing token, limit in µs ahead of this server's TIME, counter ttl ms
-- reply: 1 all counters are at least the fencing token, 0 the caller does not hold all locks, 2 too far ahead
local KEYS, ARGV = KEYS, ARGV
local n, fence, low = #KEYS / 2, tonumber(ARGV[2]), {}

for i = 1, n do
  if redis.pcall('GET', KEYS[i]) ~= ARGV[1] then
    return 0
  end
end

-- All counters are checked before any is written, since a script's writes cannot be rolled back.
for i = n + 1, 2 * n do
  local last = tonumber(redis.call('GET', KEYS[i]) or 0) or 0
  if last < fence then
    local t = redis.call('TIME')
    local most = t[1] * 1000000 + t[2] + ARGV[3]
    if fence > (last > most and last + ARGV[3] or most) then
      return 2
    end
    low[#low + 1] = KEYS[i]
  end
end

for i = 1, #low do
  redis.call('SET', low[i], ARGV[2], 'PX', ARGV[4])
end
return 1
