-- Read many locks with a few commands. Only the lock with the oldest token gets its TTL read: tokens begin with their
-- time, and of equal leases the oldest expires first.
-- KEYS: the locks
-- reply: for each lock nil if it is free; its state (see sight.lua) if it has the oldest token or is no string; or else
--        its token
local locks, held, oldest = redis.call('MGET', unpack(KEYS)), 0, false
for i = 1, #KEYS do
  local token = locks[i]
  if token then
    held = held + 1
    -- Another application's value may be large. sight.lua has the same limit.
    if #token > 256 then
      locks[i] = string.sub(token, 1, 256)
    end
    if not oldest or token < locks[oldest] then
      oldest = i
    end
  end
end

if oldest then
  locks[oldest] = {oldest - 1, 'string', redis.call('PTTL', KEYS[oldest]), locks[oldest], ''}
end

if held < #KEYS and redis.call('EXISTS', unpack(KEYS)) > held then -- MGET shows a key of another type as absent
  -- include lib/sight.lua
  for i = 1, #KEYS do
    -- A free lock is false, since a nil would end the reply's list.
    locks[i] = locks[i] or sight(i - 1, KEYS[i]) or false
  end
end
return locks
