-- Read the probe record of an address, and take a turn to probe or report one that has succeeded (trust/shared.go).
-- The record is 'p1|series|turn|reached|run_id'. turn is when the last turn was taken, and reached is the latest turn
-- whose probe has reached this process. Both are in µs of TIME, or 0.
-- KEYS: record
-- ARGV: the server's run_id, ms for which the record is kept, ms between two turns ('' = take none),
--       the series and the turn to report ('' and 0 = none)
-- reply: {TIME in µs, series, reached, turn before this call, 1 if the caller has got a turn or else 0}
local t = redis.call('TIME')
local now = t[1] * 1000000 + t[2]

local stored = redis.call('GET', KEYS[1]) or ''
local series, turn, reached, process = string.match(stored, '^p1|(%d+)|(%d+)|(%d+)|(.*)$')
turn = tonumber(turn)
reached = tonumber(reached)

-- A replica or a snapshot has the record of another process. And once the clock has been set back, a turn of the past
-- would pass for one that is taken after this call. A new series voids all earlier turns.
local isOurs = process == ARGV[1] --mutant:AnyonesProbe process ~= nil
local isSetBack = isOurs and math.max(turn, reached) > now --mutant:FutureProbe false
if not isOurs or isSetBack then
  series = string.format('%.0f', now)
  turn = 0
  reached = 0
end

-- The record gets the time of the turn, and not that of the report, which may arrive at any time.
if series == ARGV[4] then --mutant:VoidTurn ARGV[4] ~= ''
  reached = math.max(reached, tonumber(ARGV[5])) --mutant:LateReport now
end

local before = turn
local getsTurn = ARGV[3] ~= '' and now - turn >= ARGV[3] * 1000
if getsTurn then
  turn = now
  --mutant:UnprobedTurn reached = now
end

local record = string.format('p1|%s|%.0f|%.0f|%s', series, turn, reached, ARGV[1])
if record ~= stored then
  redis.call('SET', KEYS[1], record, 'PX', ARGV[2])
end
return {now, tonumber(series), reached, before, getsTurn and 1 or 0}
