-- Take a lock over from the holder that gave it away, whose token the caller knows. The mark
-- keeps a renewal that is late from bringing the old token back, and tells who comes second.
-- KEYS: lock, mark of the old token, label
-- ARGV: token, ttl ms, old token, ms the mark lives, label ('' = none)
-- reply: 1 taken, 0 another's, 2 somebody came before or it was broken, 3 nothing stands there
local holder = redis.pcall('GET', KEYS[1])
if type(holder) == 'table' then
  return string.find(holder['err'], 'WRONGTYPE') and 0 or holder
elseif holder == ARGV[1] then
  return 1
end
local marked = redis.call('GET', KEYS[2]) == ARGV[3]
redis.call('SET', KEYS[2], ARGV[3], 'PX', ARGV[4])
if holder ~= ARGV[3] then
  return marked and 2 or holder and 0 or 3
end
redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2])
if ARGV[5] == '' then
  redis.call('DEL', KEYS[3])
else
  redis.call('SET', KEYS[3], ARGV[5], 'PX', ARGV[2])
end
return 1
