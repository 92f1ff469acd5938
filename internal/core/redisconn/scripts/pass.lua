-- What leave.lua and register.lua share. It stands behind wake.lua, queue.lua, rouse.lua and sight.lua.

-- Pass on what an entry had: its reservation, and its turn if it led the queue. A reader wakes only the next
-- entry, which may have stood behind a writer that has left. To wake all would cost n readers n * n messages.
local function pass(lock, waiters, queue, ends, who, led, now)
  local head, till = first(queue, ends, now)
  local seen = sight(0, lock)
  local kept = seen and seen[4] == RESERVED .. who
  if kept and not head then
    redis.call('DEL', lock)
    if waiters then
      wake(waiters, lock)
    end
  elseif kept then
    redis.call('SET', lock, RESERVED .. head, 'PX', math.max(math.min(seen[3], till - now), 1))
  end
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

