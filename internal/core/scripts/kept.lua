-- Read one page of the keys that have a live entry in the ledger.
-- KEYS: ledger
-- ARGV: the cursor ('0' = the first page)
-- reply: the next cursor ('0' after the last page), then the keys without their hash tag, of which some may be there twice
local MOST = 500
local ledger = KEYS[1]
local tag = string.find(ledger, 'redlock:', 1, true) - 1
-- include lib/entries.lua
local page = redis.call('ZRANGEBYSCORE', ledger, ARGV[1] == '0' and '-inf' or '(' .. ARGV[1], '-2251799813685248', 'LIMIT', 0, MOST)
local now, reply = clock(), {#page == MOST and redis.call('ZSCORE', ledger, page[MOST]) or '0'}
for _, member in ipairs(page) do
  if tonumber(redis.call('ZSCORE', ledger, string.sub(member, 2))) >= now then
    reply[#reply + 1] = string.sub(member, 2 + tag, string.find(member, '\n', 2, true) - 1)
  end
end
return reply
