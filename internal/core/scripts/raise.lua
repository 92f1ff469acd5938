-- Raise a lock's counter to its holder's fencing token, so that the next holder cannot get a lower one (hazard H35).
-- The limit keeps one clock that is far ahead from raising the counters of all nodes permanently. A counter that is
-- already beyond the limit, as after a move to slower clocks, may rise by the limit again.
-- KEYS: lock, counter
-- ARGV: token, fencing token, limit in µs ahead of this server's TIME, counter ttl ms
-- reply: 1 the counter is at least the fencing token, 0 the caller does not hold the lock, 2 too far ahead
if redis.pcall('GET', KEYS[1]) ~= ARGV[1] then
  return 0
end
local fence = tonumber(ARGV[2])
local last = tonumber(redis.call('GET', KEYS[2]) or '0')
if last and last >= fence then
  return 1
end
local t = redis.call('TIME')
local most = t[1] * 1000000 + t[2] + ARGV[3]
if fence > (last and last > most and last + ARGV[3] or most) then
  return 2
end
redis.call('SET', KEYS[2], ARGV[2], 'PX', ARGV[4])
return 1
