-- Read the data that outlives a lease: a marker (a crash marker, or the run that used up a period) and, for a job, its
-- history. With arguments, also replace both, but only if the caller holds the lock and has seen the current values. So
-- a late holder changes nothing.
-- Only an undo, whose token follows 'undo ', may come after its lock has gone, if the values still name that token.
-- KEYS: lock, marker [, history [, the marker's copy, index]]; with an index, history and copy are lasting (lasting.lua)
-- ARGV: none to read; or token ('' = a copy, which needs no lock), new marker ('' = delete), its ttl ms, new history
--       ('' = unchanged), its ttl ms, then every marker and history stamp (first word) that was seen
-- reply: {1 written, 0 only read or not the holder, 2 a current value was not seen; TIME µs; then the values before the
--        call: holder, marker, its pttl, history}
local holder = redis.pcall('GET', KEYS[1])
if type(holder) ~= 'string' then
  holder = holder and '(readers)' or '' -- a key of another type
end
local t = redis.call('TIME')
local now, copy, index = t[1] * 1000 + math.floor(t[2] / 1000), KEYS[4], KEYS[5]
-- include lib/lasting.lua

-- The marker expires with its period, which is how clients of 0.8 read it. Its copy stands in after an eviction.
local marker, left = redis.call('GET', KEYS[2]) or '', redis.call('PTTL', KEYS[2])
local copied = marker == '' and copy and redis.call('GET', copy) --mutant:MarkerEvicted false
local copy_left = copied and (tonumber(redis.pcall('ZSCORE', index, copy)) or 0) - now
if copied and copy_left > 0 then
  marker, left = copied, copy_left
end
local history = KEYS[3] and redis.call('GET', KEYS[3]) or ''
local reply = {0, t[1] * 1000000 + t[2], holder, marker, left, history}

-- A holder that has lost its lock must not overwrite its successor's records. An undo takes back a run or a crash
-- marker. It may arrive after the lock has expired, and a record that stayed would skip a run or start a pause.
local undone = string.match(ARGV[1] or '', '^undo (.+)')
local left_behind = undone and string.find(marker .. history, undone, 1, true) --mutant:UndoNeedsLock false
local may_write = ARGV[1] == '' or (undone or ARGV[1]) == holder or left_behind --mutant:LateRecord true
if #ARGV == 0 or not may_write then
  return reply
end

-- A value that the caller has not read may record another run, so not even an undo replaces it. An absent value and the
-- caller's own new marker are safe to replace.
local seen = {[''] = true, [ARGV[2]] = true}
for i = 6, #ARGV do
  seen[ARGV[i]] = true
end
--mutant:BlindUndo if undone then seen[marker] = true seen[string.match(history, '^[^ ]*')] = true end
if not seen[marker] or not seen[string.match(history, '^[^ ]*')] then --mutant:UnseenRecord false
  reply[1] = 2
  return reply
end

if ARGV[4] ~= '' then
  keep(KEYS[3], ARGV[4], ARGV[5])
end
if ARGV[2] == '' then
  -- include lib/delete.lua
  delete(KEYS[2], copy or KEYS[2])
elseif marker ~= ARGV[2] then
  -- An unchanged marker keeps its TTL, so a repeated write does not lengthen a period.
  redis.call('SET', KEYS[2], ARGV[2], 'PX', ARGV[3])
  if copy then
    keep(copy, ARGV[2], ARGV[3])
  end
end
reply[1] = 1
return reply
