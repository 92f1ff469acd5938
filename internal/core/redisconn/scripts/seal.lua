-- Compare-and-set of the seal, with the quarantine that goes with it, so that
-- many clients agree on when it began (hazard H8). A quarantine that stands is never
-- shortened: it may be for leases of a setting before.
-- KEYS: seal, quarantine; where the server may be replaced also the term
-- ARGV: expected seal ('' = none), new seal ('' = only look), quarantine ms (0 = none), force ('1' or '0'),
--       new term ('' = as it is)
-- reply: {1 written or 0, the seal that stands now, ms of quarantine left}; with a third key also the term
local seal = redis.call('GET', KEYS[1]) or ''
local term = KEYS[3] and (redis.call('GET', KEYS[3]) or '')
local written = 0
if ARGV[2] ~= '' and (ARGV[4] == '1' or seal == ARGV[1]) then
  redis.call('SET', KEYS[1], ARGV[2])
  local ms = tonumber(ARGV[3])
  if ms > 0 and redis.call('PTTL', KEYS[2]) < ms then
    redis.call('SET', KEYS[2], '1', 'PX', ARGV[3])
  end
  if KEYS[3] and ARGV[5] ~= '' then
    redis.call('SET', KEYS[3], ARGV[5])
    term = ARGV[5]
  end
  seal = ARGV[2]
  written = 1
end
return {written, seal, math.max(0, redis.call('PTTL', KEYS[2])), term}
