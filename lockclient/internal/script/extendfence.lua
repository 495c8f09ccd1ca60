-- extendfence.lua is included after a hold has been extended to left_ms. It makes the lock's
-- fencing token counter, at fence_key, outlast the hold by 25 hours (90000000 ms), see
-- raisefence.lua. A counter without an expiry was written by an earlier version, and stays so until
-- the next grant.
--
-- A renewal does not declare the counter in KEYS, see Request.Renew, so a server may refuse the
-- access: a Cluster does while it migrates the slot. pcall keeps that from failing the renewal.
local fence_pttl = redis.pcall('PTTL', fence_key)
if type(fence_pttl) == 'number' and fence_pttl >= 0 and fence_pttl < left_ms + 90000000 then
  redis.pcall('PEXPIRE', fence_key, string.format('%.0f', left_ms + 90000000))
end
