-- renew.lua puts the end of a hold off. It never makes a lock that is gone,
-- and never shortens one that keep.lua has extended.
--
-- KEYS  1 lock
-- ARGV  1 id   2 ttl ms
-- Returns 1 renewed, 0 nobody holds it (it had expired), -1 another does.
local held = redis.call('GET', KEYS[1])
--#include checkowner.lua
local left_ms = math.max(tonumber(ARGV[2]), redis.call('PTTL', KEYS[1]))
redis.call('PEXPIRE', KEYS[1], string.format('%.0f', left_ms))
local fence_key = KEYS[1] .. ':f'
--#include extendfence.lua
return 1
