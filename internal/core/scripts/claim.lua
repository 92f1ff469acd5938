-- Ask a holder to release, or withdraw that request unless another request has replaced it.
-- KEYS: claim
-- ARGV: token, ttl ms (0 = withdraw)
-- reply: 1
if ARGV[2] ~= '0' then
  redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
elseif redis.call('GET', KEYS[1]) == ARGV[1] then
  -- include lib/delete.lua
  delete(KEYS[1])
end
return 1
