-- A caller asks a holder to release; or takes that back, unless another caller has asked since.
-- KEYS: claim
-- ARGV: who, ms that it stands (0 = take it back)
-- reply: 1
if ARGV[2] ~= '0' then
  redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
elseif redis.call('GET', KEYS[1]) == ARGV[1] then
  redis.call('DEL', KEYS[1])
end
return 1
