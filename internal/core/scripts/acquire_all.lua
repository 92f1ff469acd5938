-- Acquire several locks, all or none, with one fencing token that is above all their counters.
-- KEYS: n locks [, n counters] [, n labels]
-- ARGV: token, ttl ms, n, counter ttl ms (0 = no fencing token), proposal in µs (0 = none), block size, label
-- reply: {1, TIME µs, end of the block} the caller holds all locks, or
--        {0, TIME µs, {state, …}} with the state (see sight.lua) of each lock that prevented it
local n, life = tonumber(ARGV[3]), tonumber(ARGV[4])
local t = redis.call('TIME')
local now = tonumber(t[1]) * 1000000 + tonumber(t[2])
local fence, rest = 0, n
if life > 0 then
  fence, rest = now, 2 * n
  local proposal = tonumber(ARGV[5])
  if proposal <= now + 1000000 then
    fence = math.max(fence, proposal)
  end
  for i = n + 1, 2 * n do
    local last = tonumber(redis.call('GET', KEYS[i]) or '0')
    if not last or last > 9006099743113216 then
      return redis.error_reply('FENCE the counter ' .. KEYS[i] .. ' is no number below 2^53 - 2^40')
    end
    fence = math.max(fence, last + tonumber(ARGV[6]))
  end
end
local mine, seen = {}, {} -- mine: locks that an earlier run of this acquire set; they keep their expiry
for i = 1, n do
  if redis.call('EXISTS', KEYS[i]) == 1 then
    -- include lib/sight.lua
    mine[i] = redis.pcall('GET', KEYS[i]) == ARGV[1]
    seen[#seen + 1] = not mine[i] and sight(i - 1, KEYS[i], KEYS[rest + i]) or nil
  end
end
if #seen > 0 then
  return {0, now, seen}
end
for i = 1, n do
  if not mine[i] then
    redis.call('SET', KEYS[i], ARGV[1], 'PX', ARGV[2])
    if KEYS[rest + i] then
      redis.call('SET', KEYS[rest + i], ARGV[7], 'PX', ARGV[2])
    end
  end
end
for i = n + 1, rest do
  redis.call('SET', KEYS[i], string.format('%.0f', fence), 'PX', life)
end
return {1, now, fence}
