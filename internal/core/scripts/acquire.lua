-- Acquire locks, all or none. (The first try for one lock without a label, a fencing token or a queue is a plain SET NX
-- PX.) A key that already has the caller's token is left unchanged, since a renewal may have extended it.
-- KEYS: n locks [, n counters] [, n labels]
-- ARGV: token, ttl ms, label, n [, proposed fencing token in µs (0 = none), block size, counter ttl ms]
-- reply: 1 the caller holds all locks, 0 it does not; with counters {1, TIME µs, end of the block} or {0, TIME µs}.
--        A refusal of several locks is {0, TIME µs or 0, {the state of each lock that prevented it, see sight.lua}}.
local KEYS, ARGV, call = KEYS, ARGV, redis.call
local token, ttl, n, fenced = ARGV[1], ARGV[2], ARGV[4] + 0, ARGV[5]

-- The label of lock i is KEYS[labels + i]. The fencing token is chosen before any write, since a bad counter ends the
-- call with an error.
local labels, now, fence, text = n, 0, 0, ''
if fenced then
  local first, final, proposal, block = n + 1, 2 * n, ARGV[5], ARGV[6]
  labels = final
  -- include lib/fence.lua
end

local expired = n > 1 and {} -- by lock: its key exists, but all its readers have expired
if n > 1 then -- none is set unless all are free
  local seen = {}
  for i = 1, n do
    if call('EXISTS', KEYS[i]) == 1 and redis.pcall('GET', KEYS[i]) ~= token then
      -- include lib/sight.lua
      local state = sight(i - 1, KEYS[i], KEYS[labels + i])
      seen[#seen + 1] = state
      expired[i] = not state
    end
  end
  if #seen > 0 then
    return {0, now, seen}
  end
end

for i = 1, n do
  -- NX would fail on a set of expired readers, so XX replaces it.
  if call('SET', KEYS[i], token, expired and expired[i] and 'XX' or 'NX', 'PX', ttl) then
    if KEYS[labels + i] then
      call('SET', KEYS[labels + i], ARGV[3], 'PX', ttl)
    end
  elseif redis.pcall('GET', KEYS[i]) ~= token then
    return fenced and {0, now} or 0
  end
  if fenced then
    call('SET', KEYS[n + i], text, 'PX', ARGV[7])
  end
end
return fenced and {1, now, fence} or 1
