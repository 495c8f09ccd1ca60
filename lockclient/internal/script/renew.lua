-- renew.lua extends an exclusive hold to a whole time to live. It never recreates a lock that is
-- gone, and never shortens a hold that keep.lua has extended.
--
-- KEYS  1 lock
-- ARGV  1 request id   2 ttl in ms
-- Returns 1 if it was renewed, 0 if the lock has no holder (it expired), -1 if it has another one.
local held = redis.call('GET', KEYS[1])
--#include checkowner.lua
local left_ms = math.max(tonumber(ARGV[2]), redis.call('PTTL', KEYS[1]))
redis.call('PEXPIRE', KEYS[1], string.format('%.0f', left_ms))
return 1
