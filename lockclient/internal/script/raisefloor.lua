-- raisefloor.lua is included after clock.lua. It raises fence above the floor, and stores it as the new floor. It sets
-- counter_ms, the lifetime of the lock's own counter; see raisefence.lua.
--
-- Only term.lua creates the floor, so it is missing wherever keys may be sharded. Redis 6.0 cannot use it, because its
-- SET has no GET. A counter then lasts 25 hours, an hour more than the longest time to live.
local counter_ms = '90000000'
do
--#include floorkey.lua
  local stored = redis.pcall('SET', floor_key, fence, 'XX', 'GET')
  local floor = type(stored) == 'string' and tonumber(stored)
  if floor then
    counter_ms = '60000'
    local ahead = floor - tonumber(fence)
    if ahead >= 0 then
      fence = string.format('%.0f', floor + 1)
      redis.call('SET', floor_key, fence)
      -- A client that cannot see the floor needs the counter until the clock has passed it.
      counter_ms = string.format('%.0f', math.min(60000 + ahead / 1000, 90000000))
    end
  end
end
