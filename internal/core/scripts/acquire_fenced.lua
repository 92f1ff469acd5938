-- Acquire a lock with a fencing token. Each grant takes a block of numbers from the lock's counter, which stores the
-- end of the block. The counter follows this server's clock, so that tokens keep increasing even if the counter is lost
-- (hazard H35).
-- KEYS: lock, counter [, label]
-- ARGV: token, ttl ms, proposal in µs (0 = none), block size, counter ttl ms [, label]
-- reply: {1, TIME µs, end of the block} the caller holds the lock, {0, TIME µs} it does not
local t = redis.call('TIME')
local now = t[1] * 1000000 + t[2]
local last = tonumber(redis.call('GET', KEYS[2]) or 0)
if not last or last > 9006099743113216 then
  return redis.error_reply('FENCE the counter ' .. KEYS[2] .. ' is no number below 2^53 - 2^40')
end
-- The proposal is usually the largest value. Its text is then stored as received, since formatting a number costs as
-- much as a command.
local fence, text = tonumber(ARGV[3]), ARGV[3]
local far = fence > now + 1000000
if far or fence < now or fence < last + ARGV[4] then
  fence = math.max(now, last + ARGV[4], far and 0 or fence)
  text = string.format('%.0f', fence)
end
local set = redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])
if not set and redis.pcall('GET', KEYS[1]) ~= ARGV[1] then
  return {0, now}
end
redis.call('SET', KEYS[2], text, 'PX', ARGV[5])
if set and KEYS[3] then
  redis.call('SET', KEYS[3], ARGV[6], 'PX', ARGV[2])
end
return {1, now, fence}
