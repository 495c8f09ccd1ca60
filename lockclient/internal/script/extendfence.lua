-- extendfence.lua, included where counter is the key of the fence, and a hold has just been
-- extended to left ms. The counter then outlasts the hold by 25 hours, see raisefence.lua.
-- A counter without an expiry is that of an earlier release, and stays until the next grant.
--
-- A renewal does not declare the counter, see Request.Renew, so a server may refuse it: a
-- Cluster does while it moves the slot. That must not fail the renewal.
local fence_pttl = redis.pcall('PTTL', fence_key)
if type(fence_pttl) == 'number' and fence_pttl >= 0 and fence_pttl < left_ms + 90000000 then
  redis.pcall('PEXPIRE', fence_key, string.format('%.0f', left_ms + 90000000))
end
