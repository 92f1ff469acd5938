-- Free the lock of the holder that the caller names, and of no other: of several
-- readers, that one. The mark
-- keeps a renewal that crosses this from bringing the lock back.
-- KEYS: lock, mark, label
-- ARGV: token, ms the mark lives
-- reply: {1, ''} deleted, {0, ''} absent, {2, holder} another's, which is '' for a key of another type
redis.call('SET', KEYS[2], ARGV[1], 'PX', ARGV[2])
local what = kind(KEYS[1], clock())
if what == 'none' then
  return {0, ''}
elseif what == 'shared' then
  return {redis.call('ZREM', KEYS[1], SHARED .. ARGV[1]), ''}
elseif what ~= 'string' then
  return {2, ''}
end
local holder = redis.call('GET', KEYS[1])
if holder ~= ARGV[1] then
  return {2, holder}
end
redis.call('DEL', KEYS[1], KEYS[3])
return {1, ''}
