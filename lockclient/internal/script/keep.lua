-- keep.lua renews an exclusive hold, and extends it to a minimum duration counted from its grant.
-- The hold then lasts that long even if its release never arrives.
--
-- KEYS  1 lock, whose value is "id|fence|time of the grant in ms|meta"
-- ARGV  1 request id   2 ttl in ms   3 minimum duration in ms
-- Returns 1 if it was renewed, 0 if the lock has no holder, -1 if it has another holder.
local held = redis.call('GET', KEYS[1])
--#include checkowner.lua
local t = redis.call('TIME')
local keep_ms = tonumber(ARGV[3]) -- also the upper bound, in case the clock was set back
local left_ms = math.min(keep_ms, string.match(held, '|%d+|(%d+)|') + keep_ms - t[1] * 1000 - math.floor(t[2] / 1000))
left_ms = math.max(tonumber(ARGV[2]), left_ms, redis.call('PTTL', KEYS[1]))
redis.call('PEXPIRE', KEYS[1], string.format('%.0f', left_ms))
return 1
