-- Remove one reader from a lock. If the lock is then free, wake the next waiter as release.lua does.
-- KEYS: lock [, queue, ends]
-- ARGV: token, ms to keep the reader (0 = remove), max TTL ms
-- reply: 1 the reader was present, 0 it was not
-- include lib/shared.lua

local now, keep, trusted, freed = clock(), tonumber(ARGV[2]), tonumber(ARGV[3]), 0
local what = kind(KEYS[1], now)
local till = what == 'shared' and redis.call('ZSCORE', KEYS[1], SHARED .. ARGV[1])
if till then
  freed = 1
  if keep == 0 then
    redis.call('ZREM', KEYS[1], SHARED .. ARGV[1])
  else
    read(KEYS[1], ARGV[1], now + keep, keep)
  end

  -- include lib/trim.lua
  -- read never shortens the key's TTL. Without other readers that is safe, and frees the lock when keep has passed.
  if keep > 0 and redis.call('ZCARD', KEYS[1]) == 1 then
    redis.call('PEXPIRE', KEYS[1], keep)
  end
end

if keep > 0 or #KEYS == 1 or redis.call('EXISTS', KEYS[1]) == 1 then
  return freed
end

-- include lib/next.lua
tell(KEYS[1], KEYS[2], KEYS[3], ARGV[1])
return freed
