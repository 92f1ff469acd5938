-- A waiter's poll: write or refresh its entry, and return its position and the lock's state.
-- KEYS: lock, queue, ends, counter, label. Pass the queue key in place of either of the last two if it is not needed.
-- ARGV: entry, number (0 = write no entry), entry ttl ms, entry info, previous entry info ('' = none), value to raise
--       the counter to (0 = unchanged), cap on the count of entries ahead
-- reply: {offer, counter, length, entries ahead, ms to wait for them, {the lock's state, see sight.lua}}
-- include lib/pass.lua

local MOST = 9006099743113216 -- 2^53 - 2^40, well within the integers that a Lua number holds exactly
local lock, queue, ends, who, lease = KEYS[1], KEYS[2], KEYS[3], ARGV[1], tonumber(ARGV[3])

local function key(i)
  return KEYS[i] ~= queue and KEYS[i]
end

local t = redis.call('TIME')
local micros = t[1] * 1000000 + t[2]
local now = math.floor(micros / 1000)
local head, till = first(queue, ends, now)

local counter = math.max(0, math.min(MOST, tonumber(key(4) and redis.call('GET', KEYS[4]) or 0) or 0))
if ARGV[6] ~= '0' and key(4) then
  counter = math.max(counter, tonumber(ARGV[6]))
  redis.call('SET', KEYS[4], string.format('%.0f', counter), 'PX', math.max(2 * lease, redis.call('PTTL', KEYS[4])))
end

-- A release reserves the lock for the first entry. If that waiter could not take its turn or leave, the reservation would
-- pass for a holder. So a new entry first tries those commands. If one fails, the waiter polls without the queue.
if ARGV[2] ~= '0' and head ~= who and not redis.call('ZSCORE', ends, who) then
  redis.call('ZADD', queue, 'XX', 0, '') -- changes nothing; a full server checks only a script's first write
  redis.call('EXISTS', queue)
  redis.call('ZREM', queue, '')
  redis.call('PEXPIRE', queue, math.max(lease, redis.call('PTTL', queue)))
end

-- The client chooses the number, and sends the same to all nodes. If each node numbered the waiters by arrival, the
-- nodes could disagree on the first one, and nobody would get a quorum (hazard H36).
if ARGV[2] ~= '0' then
  local led, expiry = head == who, string.format('%.0f', now + lease)
  --mutant:ArrivalTicket local had = tonumber(redis.call('ZSCORE', queue, who) or 0) ARGV[2] = had >= ARGV[2] + 0 and had or math.max(ARGV[2] + 0, micros)
  local moved = redis.call('ZADD', queue, 'CH', ARGV[2], who) == 1
  redis.call('ZADD', ends, expiry, who, expiry, ARGV[4] ~= '' and ARGV[4] or who)
  if ARGV[5] ~= '' and ARGV[5] ~= ARGV[4] then
    redis.call('ZREM', ends, ARGV[5])
  end

  -- The sets must outlive every entry, so their TTLs are only raised.
  for i = 2, 3 do
    if redis.call('PTTL', KEYS[i]) < lease then
      redis.call('PEXPIRE', KEYS[i], lease)
    end
  end

  -- A new number may change which entry is first. If this entry has lost that place, the next one gets its turn.
  if moved then
    head, till = first(queue, ends, now)
  elseif led then
    till = now + lease
  end
  if led and head ~= who then
    pass(lock, queue, ends, who, true, now)
  end
end

-- Count the entries ahead. Readers hold the lock together, so a reader gets only 0 (it has the turn) or 1.
local seen, ahead = sight(0, lock, key(5)), 0
if not reads(who) then
  for _, other in ipairs(head ~= who and redis.call('ZRANGE', queue, 0, ARGV[7] - 1) or {}) do
    if other == who then
      break
    end
    ahead = ahead + 1
  end
elseif head and not reads(head) then
  ahead = 1
elseif not seen or seen[2] == 'shared' or reserved(seen[4]) then -- behind a writer, polls do not scan the readers
  ahead = front(queue, ends, function(other) return other == who end) and 0 or 1
end

-- While yield.lua has paused the queue, a free lock is left to callers outside it.
local pause = not seen and redis.call('ZSCORE', ends, 'yield')
if pause then
  ahead, till = math.max(ahead, 1), tonumber(pause)
end

-- offer is a number that would put a new waiter behind all others. The wait has 1 ms more, since an entry is still live
-- in the ms of its expiry.
local last = math.min(tonumber(redis.pcall('ZRANGE', queue, -1, -1, 'WITHSCORES')[2]) or 0, MOST)
local offer = math.max(micros, counter + 1, last + 1)
return {offer, counter, redis.call('ZCARD', queue), ahead, ahead > 0 and till and till - now + 1 or 0, {seen}}
