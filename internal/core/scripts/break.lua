-- Remove the holder, or the one reader, that has the given token. The mark prevents a concurrent renewal from setting
-- the lock again.
-- KEYS: lock, mark, label
-- ARGV: token, max TTL ms, for which the mark stays
-- reply: 1 deleted, 0 absent, 2 another holder or a key of another type
-- include lib/shared.lua

-- The mark is set even if the lock is absent here, since a renewal sets an absent lock again.
redis.call('SET', KEYS[2], ARGV[1], 'PX', ARGV[2])

local now = clock()
local what = kind(KEYS[1], now)
if what == 'none' then
  return 0
elseif what == 'shared' then
  local till, trusted = redis.call('ZSCORE', KEYS[1], SHARED .. ARGV[1]), tonumber(ARGV[2])
  if not till then
    return 0
  end
  redis.call('ZREM', KEYS[1], SHARED .. ARGV[1])
  -- include lib/trim.lua
  return 1
elseif what ~= 'string' or redis.call('GET', KEYS[1]) ~= ARGV[1] then
  return 2
end

-- include lib/delete.lua
delete(KEYS[1], KEYS[3])
return 1
