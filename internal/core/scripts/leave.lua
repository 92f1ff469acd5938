-- Remove an entry and its info from the queue.
-- KEYS: lock, queue, ends
-- ARGV: entry, entry info ('' = none)
-- reply: 1
-- include lib/pass.lua

local now = clock()
local led = first(KEYS[2], KEYS[3], now) == ARGV[1]
redis.call('ZREM', KEYS[2], ARGV[1])
redis.call('ZREM', KEYS[3], ARGV[1], ARGV[2])

-- A release may have woken this entry, or reserved the lock for it. The next waiter would not hear of that.
pass(KEYS[1], KEYS[2], KEYS[3], ARGV[1], led, now)
return 1
