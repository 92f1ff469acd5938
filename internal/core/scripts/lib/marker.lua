-- Shared by the scripts that write the ledger's copy of the quarantine. Requires lib/entries.lua.

-- Record that the quarantine of a seal has left ms to go: its end as the score of the empty member, and its bound
-- (lib/bound.lua). The removal comes first, even of nothing: a server that is out of memory then accepts the rest.
local function recordQuarantine(left, seal)
  redis.call('ZREM', ledger, redis.call('ZRANGEBYSCORE', ledger, -1, -1)[1] or '|')
  if left > 0 then
    redis.call('ZADD', ledger, string.format('-%.0f', clock() + left), '', -1, string.format('%.0f|', left) .. seal)
  else
    redis.call('ZADD', ledger, 0, '')
  end
end
