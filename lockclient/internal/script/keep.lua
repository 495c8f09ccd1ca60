-- keep.lua renews an exclusive hold, and extends it to a time after its grant. So it
-- lasts until then also if its release never arrives.
--
-- KEYS  1 lock
-- ARGV  1 id   2 ttl ms   3 for how many ms after its grant it is kept
-- Returns as renew.lua does.
local held = redis.call('GET', KEYS[1])
--#include checkowner.lua
local t = redis.call('TIME')
local keep_ms = tonumber(ARGV[3]) -- no longer than that, should the clock have been set back
local left_ms = math.min(keep_ms, string.match(held, '|%d+|(%d+)|') + keep_ms - t[1] * 1000 - math.floor(t[2] / 1000))
left_ms = math.max(tonumber(ARGV[2]), left_ms, redis.call('PTTL', KEYS[1]))
redis.call('PEXPIRE', KEYS[1], string.format('%.0f', left_ms))
local fence_key = KEYS[1] .. ':f'
--#include extendfence.lua
return 1
