-- SET NX PX, for cache mode, whose wrapper needs a script. Unlike acquire.lua, it refuses the caller's own token.
-- KEYS: lock
-- ARGV: token, ttl ms
-- reply: that of SET
return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', ARGV[2])
