-- Wake the older client's waiter that is registered for longest; one that does not listen
-- any more is skipped. A member of a Cluster, where a lock begins with the tag of its bucket,
-- does not count who hears it through another member: there nobody is skipped. The
-- reply is 1 if somebody was woken.
local function wake(waiters, lock)
  while true do
    local who = redis.pcall('ZPOPMIN', waiters)
    if who.err or not who[1] then
      return 0
    end
    local heard = redis.pcall('PUBLISH', who[1], '0' .. lock)
    if type(heard) ~= 'number' then
      return 0
    elseif heard > 0 or string.find(lock, '^{b%d+%-%d+}') then
      return 1
    end
  end
end
