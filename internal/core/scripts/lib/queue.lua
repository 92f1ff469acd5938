-- Shared by all scripts that use the queue, which backend/queue.go specifies. A queue is two sorted sets: queue has the
-- entries by number, and ends has them by expiry in ms of this server's TIME. An entry must be in both to count.
local RESERVED = 'reserved:'

-- Return TIME in ms.
local function clock()
  local t = redis.call('TIME')
  return t[1] * 1000 + math.floor(t[2] / 1000)
end

-- Return the first live entry and its expiry. All expired entries, entry infos and pauses are removed at once, so dead
-- waiters delay the queue by one entry lifetime, however many there are.
local function first(queue, ends, now)
  for _, who in ipairs(redis.call('ZRANGEBYSCORE', ends, '-inf', string.format('(%.0f', now))) do
    redis.call('ZREM', queue, who)
    redis.call('ZREM', ends, who)
  end

  -- An entry that is missing from ends, as after an eviction, would never expire. So it is removed too.
  while true do
    local who = redis.call('ZRANGE', queue, 0, 0)[1]
    local till = who and redis.call('ZSCORE', ends, who)
    if till or not who then
      return who, tonumber(till)
    end
    redis.call('ZREM', queue, who)
  end
end

-- Whether a lock's value is a reservation.
local function reserved(value)
  return type(value) == 'string' and string.sub(value, 1, #RESERVED) == RESERVED
end

-- Whether an entry is a reader's.
local function reads(who)
  return string.sub(who, -1) == 'r'
end

-- Visit the readers at the front of the queue until visit returns true. Returns false if a live entry of another kind
-- is reached first.
local function front(queue, ends, visit)
  -- The queue is read in pages, since it may be long and the search may end early.
  for from = 0, math.huge, 16 do
    local page = redis.call('ZRANGE', queue, from, from + 15)
    for _, who in ipairs(page) do
      if reads(who) then
        if visit(who) then
          return true
        end
      elseif redis.call('ZSCORE', ends, who) then
        return false
      end
    end
    if #page < 16 then
      return true
    end
  end
end
