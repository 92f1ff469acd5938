-- Delete the ledger, when a deployment enters or leaves cache mode.
-- KEYS: ledger
-- reply: 1 deleted, 0 there was none
return redis.call('DEL', KEYS[1])
