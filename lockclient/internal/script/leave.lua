-- leave.lua undoes whatever came of id: it leaves the queue, and gives back what
-- it holds, alone or shared. It also releases a shared hold, and one that is to be
-- kept for a while after its grant: until then nobody gets it, though it has ended.
--
-- KEYS  1 lock   2 fence   3 queue   4 waiters   5 shared holds
-- ARGV  1 id   2 the value of its shared hold, if that is known, else empty   3 for
--       how many ms after its grant a hold alone is kept, or 0
-- Returns 1 when it held the lock, 0 when nobody does, -1 when only others do.
local id = ARGV[1]
redis.call('ZREM', KEYS[3], id)
redis.call('HDEL', KEYS[4], id)

--#include fence.lua
--#include sharedholds.lua
--#include handover.lua

local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
--#include readlock.lua
if held then
  if string.sub(held, 1, #id + 2) == '=' .. id .. '|' then return 1 end -- kept before
  if string.sub(held, 1, #id + 1) ~= id .. '|' then return -1 end
  local keep_ms = tonumber(ARGV[3]) -- no longer than that, should the clock have been set back
  local fence, since = string.match(held, '|(%d+)|(%d+)|')
  local left_ms = math.min(keep_ms, since + keep_ms - now)
  if left_ms > 0 then
    -- Under another id, so that a renewal on its way does not change when it ends.
    redis.call('SET', KEYS[1], '=' .. held, 'PX', string.format('%.0f', left_ms))
    local fence_key = KEYS[2]
--#include extendfence.lua
    -- The first two waiters have a timer for the end of the hold, which has just moved.
    for _, waiter in ipairs(redis.call('ZRANGE', KEYS[3], 0, 1)) do
      notify_waiter(waiter, 'ask ' .. waiter .. ' ' .. fence .. ' 0 0 ' .. KEYS[1])
    end
    return 1
  end
  redis.call('DEL', KEYS[1])
  hand_over(0)
  return 1
end
local shared_count = prune_shared_holds(now)
local removed_count = 0
if ARGV[2] ~= '' then
  removed_count = redis.call('ZREM', KEYS[5], ARGV[2])
else
  for _, value in ipairs(redis.call('ZRANGE', KEYS[5], 0, -1)) do
    if string.sub(value, 1, #id + 1) == id .. '|' then removed_count = redis.call('ZREM', KEYS[5], value) end
  end
end
-- Who waited behind it may have its turn now.
hand_over(shared_count - removed_count)
if removed_count == 1 then return 1 end
return (shared_count > 0 or redis.call('EXISTS', KEYS[1]) == 1) and -1 or 0
