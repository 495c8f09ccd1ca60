-- beat.lua says that waiters of one process are still there, and lets those in
-- whose turn it has become because a hold ended by itself. Its holder is told: it may
-- not know, for somebody may have deleted the key.
--
-- KEYS  1 lock   2 fence   3 queue   4 waiters   5 shared holds
-- ARGV  1 ear   2 a digit for each id: 1 asks for its position   3 PUBLISH or
--       SPUBLISH   4 what a holder's channel starts with, see notifylost.lua   5 the value of
--       the last known holder, or empty   6 id   7 id ...
-- Returns "pttl fence position,position... holder", as acquire.lua does;
-- position 0 for an id that is not in the queue (it was granted, or forgotten):
-- it has to ask again; -1 for one that is, and did not ask for its position.
local t = redis.call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
--#include fence.lua
--#include sharedholds.lua
--#include readlock.lua
if not held then
  redis.call('DEL', KEYS[1]) -- a replica refuses this, see checkowner.lua
  local shared_count = prune_shared_holds(now)
--#include notifylost.lua
  if shared_count == 0 then notify_lost(ARGV[3], ARGV[4], ARGV[5], '1') end
--#include handover.lua
  hand_over(shared_count)
  held = redis.call('GET', KEYS[1])
end
local ids = {}
for i = 6, #ARGV do ids[i - 5] = ARGV[i] end
local records = redis.call('HMGET', KEYS[4], unpack(ids))
local updates, positions = {}, {}
for i, id in ipairs(ids) do
  local rank, claim, rest = -2
  if records[i] then
    claim, rest = string.match(records[i], '^%d+|(%d+)|%a(|.*)$')
    if string.byte(ARGV[2], i) == 49 then rank = redis.call('ZRANK', KEYS[3], id) end
  end
  if claim and rank then
    updates[#updates + 1] = id
    updates[#updates + 1] = string.format('%.0f', now + claim) .. '|' .. claim .. '|' .. ARGV[1] .. rest
  end
  positions[i] = claim and rank and rank + 1 or 0
end
if #updates > 0 then
  redis.call('HSET', KEYS[4], unpack(updates))
  redis.call('PEXPIRE', KEYS[3], 7200000)
  redis.call('PEXPIRE', KEYS[4], 7200000)
end
--#include firsthold.lua
return pttl .. ' ' .. fence .. ' ' .. table.concat(positions, ',') .. ' ' .. held
