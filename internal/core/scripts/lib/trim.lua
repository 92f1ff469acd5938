-- After a long reader has left, shorten the key to the readers that remain. If those crash, it would otherwise refuse a
-- plain SET NX for the whole long TTL. The key keeps the max TTL at least, which is all that a holder relies on, so a
-- server that stalls in this script shortens no lease.
-- reads: now; till, the expiry that the reader had; trusted, the max TTL in ms (0 = never shorten)
if trusted > 0 and till - now > trusted then
  local last = redis.call('ZRANGE', KEYS[1], -1, -1, 'WITHSCORES')[2]
  if last then
    redis.call('PEXPIRE', KEYS[1], string.format('%.0f', math.max(last - now, trusted)))
  end
end
