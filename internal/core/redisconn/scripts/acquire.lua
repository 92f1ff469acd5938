-- A lock with a label, or an acquire that is repeated. (Any other is a plain SET NX PX.)
-- A key that is the caller's already is left as it is: a renewal may have prolonged it.
-- KEYS: lock [, label]
-- ARGV: token, ttl ms [, label]
-- reply: 1 it is the caller's, 0 something else stands there
if redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2]) then
  if KEYS[2] then
    redis.call('SET', KEYS[2], ARGV[3], 'PX', ARGV[2])
  end
  return 1
end
return redis.pcall('GET', KEYS[1]) == ARGV[1] and 1 or 0
