-- The beginning of an acquire that respects the queue. The acquire runs only if the caller has the turn
-- or would be refused anyway. Reservations are deleted only in the first case.
-- KEYS: those of the acquire, which begin with its n locks; then for each lock queue, ends
-- ARGV: those of the acquire; then entry, number, n, '1' for a reader
-- reply: the status QUEUED, or that of the acquire
-- include lib/shared.lua

-- The acquire must see only its own KEYS and ARGV.
local keys, who, number, n, reader = KEYS, unpack(ARGV, #ARGV - 3)
local KEYS, ARGV = {unpack(keys, 1, #keys - 2 * n)}, {unpack(ARGV, 1, #ARGV - 4)}
n, reader = tonumber(n), reader == '1' -- the Lua of miniredis rejects a string as a loop limit

-- Most readers find neither a queue nor a reservation, and the code below would double their cost.
if not reader or redis.call('EXISTS', keys[2], keys[3]) > 0 or redis.call('TYPE', keys[1])['ok'] == 'string' then
  -- include lib/queue.lua

  local function has_turn(queue, ends, free, now)
    if redis.call('EXISTS', queue, ends) == 0 then
      return true
    end

    -- Nobody has the turn at a free lock while the queue is paused (yield.lua). Nor has an entry that this node still
    -- stores with a lower number than the caller's. That place belonged to an earlier caller of the same process, and
    -- this one would overtake the waiters in between.
    local head = first(queue, ends, now)
    local stands = redis.call('ZSCORE', queue, who)
    if free and redis.call('ZSCORE', ends, 'yield') or stands and tonumber(stands) < tonumber(number) then
      return false
    end

    -- A reader may pass other readers but no writer, or a stream of readers would starve that writer.
    --mutant:ReadersPass if reader then return true end
    return not head or head == who or reader and front(queue, ends, function(other) return other == who end)
  end

  -- Whether only the queue keeps the caller from its locks. If a holder does, the acquire refuses by itself.
  local function is_queued()
    local now, kinds, kept = clock(), {}, {}

    -- kinds gets the locks that the caller could take, and kept the reserved ones. A lock that it holds needs no turn.
    for i = 1, n do
      local what = kind(KEYS[i], now)
      local holder = what == 'string' and redis.call('GET', KEYS[i])
      if reserved(holder) then
        kinds[i], kept[#kept + 1] = what, KEYS[i]
      elseif what == 'none' or reader and what == 'shared' and not redis.call('ZSCORE', KEYS[i], SHARED .. ARGV[1]) then
        kinds[i] = what
      elseif holder ~= ARGV[1] then
        return false
      end
    end

    for i = 1, n do
      if kinds[i] and not has_turn(keys[#KEYS + 2 * i - 1], keys[#KEYS + 2 * i], kinds[i] == 'none', now) then
        return true
      end
    end

    -- A reservation would make the acquire fail. None is deleted until the caller has the turn at all its locks.
    for _, lock in ipairs(kept) do
      -- include lib/delete.lua
      delete(lock)
    end
    return false
  end

  if is_queued() then
    return redis.status_reply('QUEUED')
  end
end
