-- Put an evicted key back as the ledger has it.
-- reads: ledger, key, kind and score, as ledger.lua has them; writes, whether the script may give the caller a hold
-- include lib/entries.lua

local now = clock()
if kind == 'f' then
  -- Fencing tokens follow the clock, so a lost counter matters only while it is ahead of that. The next token would
  -- then be lower than the last.
  local least = mark()
  for _, entry in ipairs(entries(key, score)) do
    least = math.max(least, tonumber((select(2, content(entry))))) --mutant:CounterEvicted least
  end
  if passed(least) >= now and (tonumber(call('GET', key) or 0) or least) < least then
    call('SET', key, string.format('%.0f', least), 'PX', string.format('%.0f', passed(least) - now + 1))
  end
elseif kind == 'l' or call('ZSCORE', ledger, '') then --mutant:EarlyRecords true
  -- A record needs a complete ledger. During a move to cache mode, holders without a ledger still change records.
  local writer, readers, longest = false, {}, 1
  for _, entry in ipairs(entries(key, score)) do
    local till = call('ZSCORE', ledger, entry)
    local what, value = content(entry)
    if tonumber(till) < now then
      pcall(expire, entry) -- a read must work on a server that refuses writes
    elseif what == 'r' then
      readers[value] = till
    else
      writer = value
    end
    longest = math.max(longest, till - now)
  end

  -- A client without a ledger may have set the key since, and may hold the lock, so its string or its readers stay. A
  -- string refuses every caller by itself. Readers would let another reader in.
  local found = try('GET', key)
  local is_free = not found or type(found) == 'string' and string.sub(found, 1, 9) == 'reserved:'
  local has_readers = type(found) == 'table' and string.sub(try('ZRANGE', key, 0, 0)[1] or '', 1, 7) == 'shared:'
  --mutant:ReplacesReaders is_free = is_free or has_readers

  if is_free and (writer or next(readers)) then
    -- include lib/delete.lua
    delete(key) -- first, so that a server that is out of memory accepts the rest
    call('ZREM', key, '') -- fails on a server without ZREM, whose ledger also has the holders that have released
  end
  if writer and is_free then
    call('SET', key, writer, 'PX', string.format('%.0f', longest))
  elseif writer and has_readers and writes then --mutant:ReadersBeside false
    -- The writer cannot be put back, and the script would let the caller join the readers while that writer holds the
    -- lock.
    return redis.error_reply('EVICTED the lock is held, but its key was evicted, and a client that is not in cache mode has set it')
  elseif not writer and next(readers) and (is_free or has_readers) then
    for reader, till in pairs(readers) do
      call('ZADD', key, till, 'shared:' .. reader)
    end
    call('PEXPIRE', key, string.format('%.0f', math.max(longest, call('PTTL', key))))
  end
end
