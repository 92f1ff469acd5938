-- Wake the longest-waiting waiter of an older client, skipping those that are no longer subscribed. In a Cluster, where
-- a lock's key begins with its bucket's hash tag, none is skipped, because PUBLISH does not count subscribers on other
-- nodes. Returns 1 if a waiter was woken.
local function wake(waiters, lock)
  while true do
    local who = redis.pcall('ZPOPMIN', waiters)
    if who.err or not who[1] then
      return 0
    end

    -- An error, such as a denied PUBLISH, ends the loop, which would otherwise remove every waiter and wake none.
    local heard = redis.pcall('PUBLISH', who[1], '0' .. lock)
    if type(heard) ~= 'number' then
      return 0
    elseif heard > 0 or string.find(lock, '^{b%d+%-%d+}') then
      return 1
    end
  end
end
