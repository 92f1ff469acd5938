-- Compare-and-set the seal together with its quarantine, so that all clients agree on when the quarantine began (hazard
-- H8). A running quarantine may cover the leases of earlier settings, so it is shortened only on request, or to its bound.
-- KEYS: seal, quarantine, term, origin, change record; in cache mode the ledger. Pass the quarantine key in place of a key
--       that is not needed.
-- ARGV: expected seal ('' = none), quarantine ms, '1' if that is a maximum instead of a minimum, expected record ('' =
--       none); then the new seal, term, origin and record ('' = unchanged); then '1' if any seal with the expected
--       one's settings will do
-- reply: {1 written or 0, the current seal, ms of quarantine left, the term, the origin, the record}
-- include lib/bound.lua

local function get(i)
  return KEYS[i] ~= KEYS[2] and redis.call('GET', KEYS[i]) or ''
end
local seal, term, origin, record, written = get(1), get(3), get(4), get(5), 0

local function set(i, text, was)
  if KEYS[i] == KEYS[2] or text == '' then
    return was
  end
  redis.call('SET', KEYS[i], text)
  written = 1
  return text
end

-- A seal ends with its time and its replication ID. Clients change nothing else when they write it again.
local function settings(text)
  return string.match(text, '^(.*|)%+?%d+|[^|]*$') or text
end

-- More is left than the bound allows only if the clock was set back. A server that refuses the cut must still answer a read.
local left, bound = math.max(0, redis.call('PTTL', KEYS[2])), longest(seal, KEYS[6])
if bound and left > bound then
  left = bound
  redis.pcall('PEXPIRE', KEYS[2], string.format('%.0f', left))
end

-- Clients may write the seal again while a command changes it, as after each eviction. So the command may ask to ignore
-- that. Other settings mean a rival change, which must not be overwritten.
local expected = seal == ARGV[1]
if not expected and ARGV[9] == '1' then
  expected = settings(seal) == settings(ARGV[1]) --mutant:AnySettings true
end

if expected and record == ARGV[4] then
  seal, record = set(1, ARGV[5], seal), set(5, ARGV[8], record)
  if ARGV[5] ~= '' then
    term, origin = set(3, ARGV[6], term), set(4, ARGV[7], origin)

    local shortens = ARGV[3] == '1'
    left = (shortens and math.min or math.max)(left, tonumber(ARGV[2]))
    if left > 0 then
      -- The value is the quarantine's bound: see lib/bound.lua.
      local ms = string.format('%.0f', left)
      redis.call('SET', KEYS[2], ms .. '|' .. seal, 'PX', ms)
    elseif shortens then
      -- include lib/delete.lua
      delete(KEYS[2])
    end
  end
end
return {written, seal, left, term, origin, record}
