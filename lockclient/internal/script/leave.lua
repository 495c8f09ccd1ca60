-- leave.lua withdraws a request: it removes the request from the queue, and releases its hold,
-- exclusive or shared. It is also the release of a shared hold, and of an exclusive hold with a
-- minimum duration, which keeps blocking the lock until that duration has passed.
--
-- KEYS  1 lock   2 fence counter   3 queue   4 waiter records   5 shared holds
--       6 optional: the tombstone of a request that may still arrive, see acquireterm.lua
-- ARGV  1 request id   2 stored value of its shared hold, or empty if that is unknown
--       3 minimum duration of an exclusive hold in ms, counted from its grant, or 0
--       4 with a tombstone: its lifetime in ms
-- Returns 1 if the request held the lock, 0 if the lock has no holder, -1 if it has only others.
local id = ARGV[1]
local was_queued = redis.call('ZREM', KEYS[3], id) == 1
redis.call('HDEL', KEYS[4], id)
if KEYS[6] then redis.call('SET', KEYS[6], '', 'PX', ARGV[4]) end

--#include fence.lua
--#include sharedholds.lua
--#include handover.lua

local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
--#include readlock.lua
if held then
  if string.sub(held, 1, #id + 2) == '=' .. id .. '|' then return 1 end -- released before, and still kept
  if string.sub(held, 1, #id + 1) ~= id .. '|' then return -1 end
  local keep_ms = tonumber(ARGV[3]) -- also the upper bound, in case the clock was set back
  local fence, since = string.match(held, '|(%d+)|(%d+)|')
  local left_ms = math.min(keep_ms, since + keep_ms - now)
  if left_ms > 0 then
    -- Prefix the id with =, so that a renewal still in flight cannot change the expiry.
    redis.call('SET', KEYS[1], '=' .. held, 'PX', string.format('%.0f', left_ms))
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
elseif not was_queued then -- a waiter has no hold to search for
  for _, value in ipairs(redis.call('ZRANGE', KEYS[5], 0, -1)) do
    if string.sub(value, 1, #id + 1) == id .. '|' then removed_count = redis.call('ZREM', KEYS[5], value) end
  end
end
-- The waiters behind this request may be able to get the lock now.
hand_over(shared_count - removed_count)
if removed_count == 1 then return 1 end
return (shared_count > 0 or redis.call('EXISTS', KEYS[1]) == 1) and -1 or 0
