-- renewshared.lua puts the end of a shared hold off. It never makes one that is
-- gone.
--
-- KEYS  1 shared holds
-- ARGV  1 the hold's value   2 ttl ms
-- Returns 1 renewed, 0 it had expired.
local KEYS = {[5] = KEYS[1]} -- as sharedholds.lua has it
local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
local expires_at = redis.call('ZSCORE', KEYS[5], ARGV[1])
if not expires_at or tonumber(expires_at) <= now then
  redis.call('ZREM', KEYS[5], ARGV[1]) -- a replica refuses this, see checkowner.lua
  return 0
end
--#include sharedholds.lua
local left_ms = tonumber(ARGV[2])
put_shared_hold(ARGV[1], now, left_ms)
local fence_key = string.sub(KEYS[5], 1, -3) .. ':f'
--#include extendfence.lua
return 1
