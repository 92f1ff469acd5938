-- Make the entry of a record or a fencing counter agree with its key. If both agree, nothing is written.
-- reads: ledger; key, kind and score, as ledger.lua has them
-- include lib/entries.lua

-- A record's entry lasts as long as its key, or an eviction would let a job run twice. A counter needs an entry only
-- while it is ahead of the clock. After that the high-water mark covers it.
local value, left = try('GET', key), call('PTTL', key)
local now, counter = clock(), kind == 'f' and type(value) == 'string' and tonumber(value)
local till = kind == 'v' and type(value) == 'string' and left >= 0 and now + left --mutant:RecordEvicted false
if counter and passed(counter) >= now then
  till = passed(counter)
elseif counter then
  raise(counter)
end

local entry = till and key .. '\n' .. kind .. value
for _, old in ipairs(entries(key, score)) do
  -- A counter's entry that nothing replaces is left to expire, which raises the high-water mark.
  if old ~= entry and (entry or kind == 'v') then
    call('ZREM', ledger, old, '\n' .. old)
  end
end

-- PTTL and TIME are read one after the other, so their sum varies a little.
if entry and math.abs(till - (call('ZSCORE', ledger, entry) or 0)) > 2 then
  call('ZADD', ledger, string.format('%.0f', till), entry, score, '\n' .. entry)
end
