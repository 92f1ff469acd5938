-- Run seal.lua in cache mode. The ledger's empty member keeps the end of the quarantine, whose key may be evicted. Only
-- a seal that begins a quarantine, or the first seal, creates that member: any other would hide the loss of the ledger.
-- KEYS: those of seal.lua; then the ledger
-- ARGV, reply: those of seal.lua
local ledger = KEYS[6]
-- include lib/entries.lua
local complete = redis.call('ZSCORE', ledger, '')
local left = complete and -complete - clock() or 0
if left > 0 and redis.call('EXISTS', KEYS[2]) == 0 then --mutant:RefreshEndsQuarantine false
  redis.call('SET', KEYS[2], '1', 'PX', string.format('%.0f', left))
end
local reply = (function()
  -- include seal.lua
end)()
local begins = ARGV[5] ~= '' and ARGV[3] ~= '1' and (ARGV[2] ~= '0' or ARGV[1] == '') --mutant:RefreshCompletes true
if reply[1] == 1 and (complete or begins) then
  redis.call('ZADD', ledger, reply[3] > 0 and string.format('-%.0f', clock() + reply[3]) or '0', '')
end
return reply
