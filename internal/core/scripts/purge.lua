-- Remove the ledger's expired entries, which crashed holders, ended records and fencing counters leave.
-- KEYS: ledger
-- reply: 1 there may be more, 0 done
local MOST = 500 -- limits how long one call blocks the server
local ledger = KEYS[1]
-- include lib/entries.lua
-- include lib/marker.lua
local now = clock()

-- The end of a past quarantine expires like its key, or a clock that is set back later would bring that quarantine back.
-- The empty member's score is minus that end.
local quarantineEnd = -(redis.call('ZSCORE', ledger, '') or 0)
if quarantineEnd > 0 and quarantineEnd < now then
  recordQuarantine(0)
end

local expired = redis.call('ZRANGEBYSCORE', ledger, '(0', string.format('(%.0f', now), 'LIMIT', 0, MOST)
for _, entry in ipairs(expired) do
  if entry == 'fence' then -- a mark that is so low comes from a counter that was set by hand
    redis.call('ZREM', ledger, entry)
  else
    expire(entry)
  end
end
return #expired == MOST and 1 or 0
