-- Shared by leave.lua and register.lua. When an entry leaves the front of the queue, the next one must be told, or a
-- free lock would stay unused until its next poll.
-- include lib/queue.lua
-- include lib/rouse.lua
-- include lib/sight.lua

-- Pass on an entry's reservation, and its turn if it was first (led). A reader wakes only the next entry, which may
-- have been behind a writer that has left. Waking all of them would take n * n messages for n readers.
local function pass(lock, queue, ends, who, led, now)
  --mutant:NoPassOn return
  local head, till = first(queue, ends, now)
  local seen = sight(0, lock)

  -- seen is {index, type, pttl, token, label}, or nil for a free lock.
  local kept = seen and seen[4] == RESERVED .. who
  if kept and not head then
    -- include lib/delete.lua
    delete(lock)
  elseif kept then
    redis.call('SET', lock, RESERVED .. head, 'PX', math.max(math.min(seen[3], till - now), 1))
  end

  -- The new first entry is woken only if it could acquire the lock now.
  local open = not seen or reserved(seen[4]) or seen[2] == 'shared' and head and reads(head)
  if not head or not (led or kept) or not open then
    return
  end
  if led and reads(who) then
    call(head)
  else
    rouse(queue, ends, head)
  end
end
