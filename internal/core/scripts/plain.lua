-- Act on a mutex's plain key, which go-redsync's clients lock on a Cluster (cluster/plain.go). The note tells our keys
-- from theirs: a key is ours if the note has its value, and nobody has extended the key beyond the note.
-- KEYS: plain key [, note]
-- ARGV: op (cluster.PlainOp), value, ttl ms, the value of a key of ours that is to be replaced or ''
-- reply: what it has found: {0, ''} no lock, {1, ''} another holder's key, {2, ''} their key with this value,
--        {3, ''} our key with this value, {4, its value} our key with another
local key, note, call = KEYS[1], KEYS[2], redis.call
local op, value, ttl, replaced = ARGV[1], ARGV[2], ARGV[3], ARGV[4]

-- A migration and a replica get the two TTLs one after the other, which can move them apart by a few ms.
local SLACK = 10

-- A key of another type is no lock, and keeps go-redsync's clients out by itself.
local what = call('TYPE', key)['ok']
if what ~= 'string' and what ~= 'none' then
  return {0, ''}
end

local holder = call('GET', key)
local noted = holder and note and call('GET', note) == holder and call('PTTL', note) or -2
local left = call('PTTL', key)
local ours = noted >= 0 and left >= 0 and left <= noted + SLACK

local found = {1, ''}
if not holder then
  found = {0, ''}
elseif ours then --mutant:PlainKeyStays false
  found = holder == value and {3, ''} or {4, holder}
elseif holder == value and op ~= 'take' then
  found = {2, ''}
end
local has_value = holder == value and found[1] ~= 1

if op == 'take' or op == 'keep' then
  if has_value then
    if left < tonumber(ttl) then -- the holder may rely on a later end
      call('PEXPIRE', key, ttl)
    end
  elseif not holder or (ours and holder == replaced) then
    call('SET', key, value, 'PX', ttl)
  else
    return found
  end

  if note and not (has_value and noted > tonumber(ttl)) then
    call('SET', note, value, 'PX', ttl)
  end
elseif has_value and (op == 'drop' or (op == 'undo' and ours)) then
  -- include lib/delete.lua
  delete(unpack(KEYS))
end
return found
