-- Run seal.lua in cache mode. The ledger's empty member keeps the end of the quarantine, whose key may be evicted. Only
-- a seal that begins a quarantine, or the first seal, creates that member: any other would hide the loss of the ledger.
-- KEYS, ARGV, reply: those of seal.lua
local ledger = KEYS[6]
-- include lib/entries.lua
-- include lib/bound.lua
-- include lib/marker.lua

-- An evicted quarantine key is put back, or seal.lua would take the quarantine for over. The score is minus its end.
local complete = redis.call('ZSCORE', ledger, '')
local left = complete and -complete - clock() or 0
if left > 0 and redis.call('EXISTS', KEYS[2]) == 0 then --mutant:RefreshEndsQuarantine false
  redis.call('SET', KEYS[2], '1', 'PX', string.format('%.0f', left))
end

-- More is left than the bound allows only if the clock was set back. seal.lua then cuts the key's TTL, and the ledger
-- must follow.
local bound = longest(redis.call('GET', KEYS[1]) or '', ledger)
local wasSetBack = bound and left > bound

-- The function keeps the return of seal.lua from ending this script.
local reply = (function()
  -- include seal.lua
end)()

-- begins: a new seal is given, it shortens nothing, and it either has a quarantine or is the first seal.
local begins = ARGV[5] ~= '' and ARGV[3] ~= '1' and (ARGV[2] ~= '0' or ARGV[1] == '') --mutant:RefreshCompletes true
if wasSetBack or reply[1] == 1 and (complete or begins) then
  recordQuarantine(reply[3], reply[2])
end
return reply
