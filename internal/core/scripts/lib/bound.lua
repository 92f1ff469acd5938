-- Shared by the scripts that read a quarantine, whose key is KEYS[2]. That key expires at a time of day, so a clock that
-- is set back would lengthen it. Its value is therefore a bound: the ms that were left when the seal was written, '|', and
-- that seal. In data of 0.x it may be '1'. In cache mode the key may be evicted, so the ledger has a copy with the score -1.

-- Return the most ms that can be left of the quarantine of a seal, or nil if that is unknown. ledger may be nil.
local function longest(seal, ledger)
  local bounds = ledger and redis.call('ZRANGEBYSCORE', ledger, -1, -1) or {}
  bounds[#bounds + 1] = redis.call('GET', KEYS[2]) or ''

  for _, bound in ipairs(bounds) do
    local ms, of = string.match(bound, '^(%d+)|(.+)$')
    -- Data of 0.x may have a new seal, whose quarantine is longer, beside the bound of the seal before it.
    if of == seal then --mutant:BoundOfAnySeal of
      return tonumber(ms)
    end
  end
  return nil
end
