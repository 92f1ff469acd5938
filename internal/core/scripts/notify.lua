-- Wake the first entries of a queue.
-- KEYS: queue, ends
-- ARGV: how many
-- reply: 1
if ARGV[1] == '0' or redis.call('EXISTS', KEYS[1]) == 0 then
  return 1
end
-- include lib/queue.lua
-- include lib/rouse.lua
first(KEYS[1], KEYS[2], clock())
for _, who in ipairs(redis.call('ZRANGE', KEYS[1], 0, ARGV[1] - 1)) do
  call(who)
end
return 1
