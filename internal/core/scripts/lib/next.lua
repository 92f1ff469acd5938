-- Pass a released lock on to the next waiter.
-- include lib/wake.lua
-- include lib/queue.lua
-- include lib/rouse.lua

-- End another holder's pause, reserve a free lock for the first entry, and wake that entry. Returns whether the lock is
-- left open to callers outside the queue.
local function reserve(lock, queue, ends, token, reader)
  if not queue or redis.call('EXISTS', queue, ends) == 0 then
    return true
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
    return true
  end

  -- The last reader reserves nothing for another reader. An older client's writer may be waiting outside the queue: its
  -- claim would keep that reader out, and the reservation would keep the writer out.
  local open = paused or reader and reads(who)

  -- The reservation keeps a newcomer from overtaking the woken waiter (hazard H39). It expires with the entry, in case
  -- that waiter is dead, and never replaces a holder's token.
  local holder = open or redis.pcall('GET', lock)
  if not holder or reserved(holder) then
    redis.call('SET', lock, RESERVED .. who, 'PX', math.max(till - now, 1))
  end
  rouse(queue, ends, who)
  return open
end

-- Notify the next waiter that a lock is free. Returns 2 if an older client's waiter was woken, else 0. This is best
-- effort: if a command is denied, the release still takes effect and the waiters find out by polling.
local function tell(lock, waiters, ...)
  local ok, open = pcall(reserve, lock, ...)
  return (open or not ok) and 2 * wake(waiters, lock) or 0
end
