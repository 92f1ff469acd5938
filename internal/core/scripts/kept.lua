-- Read one page of the keys that have a live entry in the ledger. SCAN would miss those that were evicted.
-- KEYS: ledger
-- ARGV: the cursor ('0' = the first page)
-- reply: the next cursor ('0' after the last page), then the keys without their hash tag, of which some may be there twice
local MOST = 500
local ledger = KEYS[1]
-- tag is the length of the hash tag, which in a Cluster precedes the ledger's key and all keys in it.
local tag = string.find(ledger, 'redlock:', 1, true) - 1
-- include lib/entries.lua

-- Each entry has an index member, '\n' .. entry, whose score is a hash of its key and at most -2^51. That score is the
-- cursor.
local page = redis.call('ZRANGEBYSCORE', ledger, ARGV[1] == '0' and '-inf' or '(' .. ARGV[1], '-2251799813685248', 'LIMIT', 0, MOST)
local now, reply = clock(), {#page == MOST and redis.call('ZSCORE', ledger, page[MOST]) or '0'}

-- An entry is a key, '\n', a kind and a value. Its own score is its expiry.
for _, member in ipairs(page) do
  if tonumber(redis.call('ZSCORE', ledger, string.sub(member, 2))) >= now then
    reply[#reply + 1] = string.sub(member, 2 + tag, string.find(member, '\n', 2, true) - 1)
  end
end
return reply
