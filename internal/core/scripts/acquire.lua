-- Acquire a lock with a label, or repeat an acquire. (Other acquires are a plain SET NX PX.) A key that already has the
-- caller's token is left unchanged, since a renewal may have extended it.
-- KEYS: lock [, label]
-- ARGV: token, ttl ms [, label]
-- reply: 1 the caller holds the lock, 0 the key has another value
if redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then
  if KEYS[2] then
    redis.call('SET', KEYS[2], ARGV[3], 'PX', ARGV[2])
  end
  return 1
end
return redis.pcall('GET', KEYS[1]) == ARGV[1] and 1 or 0
