-- Pause the queue, so that a free lock is left to callers outside the queue.
-- KEYS: queue, ends, counter
-- ARGV: the holder's token, ms, the holder's channel
-- reply: 1
-- include lib/queue.lua

local now, ms = clock(), tonumber(ARGV[2])
local head = first(KEYS[1], KEYS[2], now)

-- Only fair and asking waiters raise the counter to their number, so a higher number belongs to a plain waiter.
local function plain()
  return tonumber(redis.call('ZSCORE', KEYS[1], head)) > (tonumber(redis.call('GET', KEYS[3]) or 0) or 0)
end

if not head or string.match(head, '^[^.]*') == ARGV[3] or plain() then
  -- The second member names the holder, so that its own release does not end the pause (lib/next.lua).
  local till = string.format('%.0f', now + ms)
  redis.call('ZADD', KEYS[2], till, 'yield', till, 'yield:' .. ARGV[1])
  if redis.call('PTTL', KEYS[2]) < ms then
    redis.call('PEXPIRE', KEYS[2], ms)
  end
end
return 1
