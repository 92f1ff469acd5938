-- One reader leaves: release.lua, which takes away that reader and no other. Whoever
-- is next is told when the lock is free.
-- KEYS: lock [, waiters [, queue, ends]]
-- ARGV: token, ms to keep (0 = leave; else it reads for that long)
-- reply: 1 it was there, 0 not; and 2 more if an older client's waiter was woken
local now, keep, freed = clock(), tonumber(ARGV[2]), 0
local what = kind(KEYS[1], now)
local till = what == 'shared' and redis.call('ZSCORE', KEYS[1], SHARED .. ARGV[1])
if till then
  freed = 1
  if keep == 0 then
    redis.call('ZREM', KEYS[1], SHARED .. ARGV[1])
  else
    read(KEYS[1], ARGV[1], now + keep, keep)
    if redis.call('ZCARD', KEYS[1]) == 1 then
      redis.call('PEXPIRE', KEYS[1], keep)
    end
  end
end
if keep > 0 or #KEYS == 1 or redis.call('EXISTS', KEYS[1]) == 1 then
  return freed
end
-- Here stands next.lua.
return freed + tell(KEYS[1], KEYS[2], KEYS[3], KEYS[4], ARGV[1], true)
