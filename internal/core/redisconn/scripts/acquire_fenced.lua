-- A lock with a fence: a counter per name, of which a grant takes a block of
-- numbers. What is stored is the block's end. It follows this server's clock, so
-- that it goes on rising where the counter was lost (hazard H35).
-- KEYS: lock, counter [, label]
-- ARGV: token, ttl ms (0 = the lock was set by a SET before this, and only lacks its
--       number), proposal in µs (0 = none), size of the block,
--       ms that the counter lives [, label]
-- reply: {1, TIME µs, block's end} it is the caller's, {0, TIME µs} something else stands there
local t = redis.call('TIME')
local now = t[1] * 1000000 + t[2]
local last = tonumber(redis.call('GET', KEYS[2]) or 0)
if not last or last > 9006099743113216 then
  return redis.error_reply('FENCE the counter ' .. KEYS[2] .. ' is no number below 2^53 - 2^40')
end
-- Mostly the proposal is the largest, and is stored as it came: to write a number
-- out costs as much as a command.
local fence, text = tonumber(ARGV[3]), ARGV[3]
local far = fence > now + 1000000
if far or fence < now or fence < last + ARGV[4] then
  fence = math.max(now, last + ARGV[4], far and 0 or fence)
  text = string.format('%.0f', fence)
end
local set = ARGV[2] ~= '0' and redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])
if not set and redis.pcall('GET', KEYS[1]) ~= ARGV[1] then
  return {0, now}
end
redis.call('SET', KEYS[2], text, 'PX', ARGV[5])
if set and KEYS[3] then
  redis.call('SET', KEYS[3], ARGV[6], 'PX', ARGV[2])
end
return {1, now, fence}
