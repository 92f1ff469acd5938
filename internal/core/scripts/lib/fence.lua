-- Choose a block of fencing tokens above some counters, each of which stores the end of its last block. The block also
-- follows this server's clock, so that tokens keep increasing even if a counter is lost (hazard H35). Nothing is written.
-- reads: first and final, the counters' places in KEYS; proposal and block, as ARGV has them
-- sets: now, TIME in µs; fence, the end of the block; text, the same as it is to be stored
local t = redis.call('TIME')
now = t[1] * 1000000 + t[2]

fence = now
for i = first, final do
  local last = tonumber(redis.call('GET', KEYS[i]) or 0)
  -- Beyond 2^53 a Lua number skips integers, so tokens could repeat.
  if not last or last > 9006099743113216 then
    return redis.error_reply('FENCE the counter ' .. KEYS[i] .. ' is no number below 2^53 - 2^40')
  end
  fence = math.max(fence, last + block)
end

-- The proposal is usually the largest value. Its text is then stored as received, since formatting a number costs as
-- much as a command.
local proposed = tonumber(proposal)
-- A proposal may be one second ahead (backend.FenceReach), so that one fast clock cannot raise all counters.
if proposed >= fence and proposed <= now + 1000000 then
  fence, text = proposed, proposal
else
  text = string.format('%.0f', fence)
end
