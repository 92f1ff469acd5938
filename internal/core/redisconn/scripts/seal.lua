-- Compare-and-set of the seal, with the quarantine that goes with it, so that
-- many clients agree on when it began (hazard H8). A quarantine that stands is never
-- shortened: it may be for leases of a setting before.
-- KEYS: seal, quarantine; where the server may be replaced also the term; in a change of the nodes, last, its record
-- ARGV: expected seal ('' = none), new seal ('' = as it is), quarantine ms (0 = none), new term ('' = as it is);
--       in a change also the expected record ('' = none), and the new one ('' = as it is)
-- reply: {1 written or 0, the seal that stands now, ms of quarantine left, the term, the record}
local recordKey = ARGV[5] and KEYS[#KEYS]
local termKey = KEYS[3] ~= recordKey and KEYS[3]
local function get(key)
  return key and redis.call('GET', key) or ''
end
local seal, term, record, written = get(KEYS[1]), get(termKey), get(recordKey), 0
local function set(key, text, was)
  if not key or text == '' then
    return was
  end
  redis.call('SET', key, text)
  written = 1
  return text
end
if seal == ARGV[1] and record == (ARGV[5] or '') then
  seal, record = set(KEYS[1], ARGV[2], seal), set(recordKey, ARGV[6], record)
  if ARGV[2] ~= '' then
    term = set(termKey, ARGV[4], term)
    if ARGV[3] ~= '0' and redis.call('PTTL', KEYS[2]) < tonumber(ARGV[3]) then
      redis.call('SET', KEYS[2], '1', 'PX', ARGV[3])
    end
  end
end
return {written, seal, math.max(0, redis.call('PTTL', KEYS[2])), term, record}
