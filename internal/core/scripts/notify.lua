-- Wake the first entries of a queue where release.lua does not: for a semaphore, after a break, or to make a waiter
-- read when the lock expires.
-- KEYS: queue, ends
-- ARGV: how many
-- reply: 1

-- A count of 0 would become the range 0 to -1 below, which is the whole queue.
if ARGV[1] == '0' or redis.call('EXISTS', KEYS[1]) == 0 then
  return 1
end

-- include lib/queue.lua
-- include lib/rouse.lua

-- first removes the expired entries, which would use up the count. call, from lib/rouse.lua, wakes an entry.
first(KEYS[1], KEYS[2], clock())
for _, who in ipairs(redis.call('ZRANGE', KEYS[1], 0, ARGV[1] - 1)) do
  call(who)
end
return 1
