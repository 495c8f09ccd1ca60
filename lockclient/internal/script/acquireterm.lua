-- acquireterm.lua is acquire.lua for a primary that waits out its predecessor: it grants a lock
-- only if the term (see README.md) is at least as old as the lock's time to live.
--
-- KEYS  6 the record of the term   7 the request's tombstone; the others are as in acquire.lua
-- ARGV  5 the quiet period of uptime.lua, or 0   7 number of servers; the others are as in acquire.lua
-- Returns "withdrawn" if leave.lua has overtaken this call. Nobody waits for that reply.
--         "unrecorded id" if the term has no record. The script has then written, so that a WAIT
--         can confirm that id for term.lua.
--         "paused left" if the term is too young, with the time left in ms.
--         What acquire.lua returns otherwise, and also if others hold the lock, so that a job is
--         skipped at once and a waiter can join the queue. A grant has one more field: the count of
--         full syncs that the term's notes cover. The client compares it with the server's count
--         after its WAIT, because a sync can finish during the WAIT. The field is -2 while a
--         heartbeat makes that needless, and -1 without notes or if a promotion needs a review.
if redis.call('EXISTS', KEYS[7]) == 1 then return 'withdrawn' end
if ARGV[5] ~= '0' then
--#include uptime.lua
end
local term_key, servers = KEYS[6], tonumber(ARGV[7])
--#include readterm.lua

local function acquire()
--#include acquire.lua
end

local function held_by_others()
--#include readlock.lua
  if held then return string.sub(held, 1, #ARGV[1] + 1) ~= ARGV[1] .. '|' end
--#include sharedholds.lua
  local shared_count = prune_shared_holds(now)
  local slots = tonumber(string.match(ARGV[4], '^%+?=?(%d+)') or 1) -- an exclusive request has no number
  if slots == 0 or shared_count < slots then return false end
  -- acquire.lua would extend the request's own hold. That hold could then outlast the pause, and be
  -- granted with a fence from before the old primary's last grant.
  for _, value in ipairs(string.byte(ARGV[4]) ~= 120 and redis.call('ZRANGE', KEYS[5], 0, -1) or {}) do -- 120 is x
    if string.sub(value, 1, #ARGV[1] + 1) == ARGV[1] .. '|' then return false end
  end
  return true
end

local left = began and began + ARGV[2] - now
if left and left <= 0 then
  local answer = acquire()
  if string.sub(answer, 1, 2) ~= '1 ' then return answer end
--#include termnotes.lua
--#include heartbeat.lua
  if promoted then return answer .. ' -1' end
  return string.format('%s %.0f', answer, leased and -2 or notes and notes.covered or -1)
end
if held_by_others() then
  local answer = acquire()
  -- It is a grant if one of the shared holds has expired meanwhile.
  if string.sub(answer, 1, 2) ~= '1 ' then return answer end
end
if left then return string.format('paused %.0f', left) end
redis.call('SET', term_key, record or '')
return 'unrecorded ' .. replid
