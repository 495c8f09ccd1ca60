-- release.lua releases a lock if the request holds it exclusively, and hands it to the next waiter.
--
-- KEYS  1 lock   2 fence counter   3 queue   4 waiter records   5 shared holds
-- ARGV  1 request id
-- Returns 1 if it was released, 0 if the lock has no holder (it expired), -1 if it has another one.
local held = redis.call('GET', KEYS[1])
--#include checkowner.lua
redis.call('DEL', KEYS[1])
if redis.call('EXISTS', KEYS[3]) == 1 then
--#include fence.lua
--#include sharedholds.lua
--#include handover.lua
  hand_over(0)
end
return 1
