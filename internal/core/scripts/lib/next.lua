-- Pass a released lock on to the next waiter.
-- include lib/queue.lua
-- include lib/rouse.lua

-- End another holder's pause, reserve a free lock for the first entry, and wake that entry.
local function reserve(lock, queue, ends, token)
  if redis.call('EXISTS', queue, ends) == 0 then
    return
  end

  local now = clock()
  local who, till = first(queue, ends, now)

  -- The holder that asked for the pause (yield.lua) does not end it, since callers outside the queue have had no chance
  -- yet.
  local paused = redis.call('ZSCORE', ends, 'yield')
  if paused and not redis.call('ZSCORE', ends, 'yield:' .. token) then
    paused = false
    redis.call('ZREM', ends, 'yield')
  end
  if not who then
    return
  end

  -- The reservation keeps a newcomer from overtaking the woken waiter (hazard H39). It expires with the entry, in case
  -- that waiter is dead, and never replaces a holder's token.
  local holder = paused or redis.pcall('GET', lock)
  if not holder or reserved(holder) then
    redis.call('SET', lock, RESERVED .. who, 'PX', math.max(till - now, 1))
  end
  rouse(queue, ends, who)
end

-- Notify the next waiter that a lock is free. This is best effort: if a command is denied, the release still takes
-- effect and the waiters find out by polling.
local function tell(...)
  pcall(reserve, ...)
end
