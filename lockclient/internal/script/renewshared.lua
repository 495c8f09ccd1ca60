-- renewshared.lua extends a shared hold to a whole time to live. It never recreates a hold that is
-- gone.
--
-- KEYS  1 shared holds: a sorted set of their values, by expiry in ms
-- ARGV  1 stored value of the hold   2 ttl in ms
-- Returns 1 if it was renewed, 0 if it had expired.
local KEYS = {[5] = KEYS[1]} -- sharedholds.lua expects this key at index 5
local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
local expires_at = redis.call('ZSCORE', KEYS[5], ARGV[1])
-- A replica refuses this write, see checkowner.lua. A full Redis accepts it, and then the ZADD too.
redis.call('ZREMRANGEBYSCORE', KEYS[5], '-inf', now)
if not expires_at or tonumber(expires_at) <= now then return 0 end
--#include sharedholds.lua
put_shared_hold(ARGV[1], now, tonumber(ARGV[2]))
return 1
