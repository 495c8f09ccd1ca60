-- acquireterm.lua is acquire.lua for a primary that waits out its predecessor: it grants a lock
-- only if the term (see README.md) is at least as old as the lock's time to live.
--
-- KEYS  6 the record of the term   7 the request's tombstone; the others are as in acquire.lua
-- ARGV  5 the quiet period of uptime.lua, or 0   7 number of servers   8 1 if that number is only assumed;
--       the others are as in acquire.lua
-- Returns "withdrawn" if leave.lua has overtaken this call. Nobody waits for that reply.
--         What readterm.lua and successor.lua return. With an assumed number, miniredis needs no term.
--         "unrecorded id" if the term has no record. The script has then written, so that a WAIT
--         can confirm that id for term.lua.
--         "paused left evicts" if the term is too young, with the time left in ms, and 1 if the server is still evicting.
--         "settling left" instead during the wait of the first term.
--         What acquire.lua returns otherwise, and also if others hold the lock, so that a job is
--         skipped at once and a waiter can join the queue. A grant has two more fields. One is the count of
--         full syncs that the term's notes cover. The client compares it with the server's count
--         after its WAIT, because a sync can finish during the WAIT. The field is -2 while a
--         heartbeat makes that needless, and -1 without notes or if a promotion needs a review.
--         The last field of a grant is when the term began.
if redis.call('EXISTS', KEYS[7]) == 1 then return 'withdrawn' end

local function acquire()
--#include acquire.lua
end

--#include termwait.lua

-- refuse removes the hold that the request may have from an unproven grant or a hand-over, and returns reply.
-- Another host would take that hold for running work, and skip its job.
local function refuse(reply)
  local held = redis.pcall('GET', KEYS[1])
  if type(held) == 'string' and string.sub(held, 1, #ARGV[1] + 1) == ARGV[1] .. '|' then redis.call('DEL', KEYS[1]) end
  if ARGV[6] ~= '' then redis.call('ZREM', KEYS[5], ARGV[6]) end
  return reply
end

if outnumbered then return refuse(outnumbered) end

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

if may_grant then
  local answer = acquire()
  if string.sub(answer, 1, 2) ~= '1 ' then return answer end
--#include termfields.lua
  return answer .. term_fields
end
if held_by_others() then
  local answer = acquire()
  -- It is a grant if one of the shared holds has expired meanwhile.
  if string.sub(answer, 1, 2) ~= '1 ' then return answer end
end
if is_settling then return refuse(string.format('settling %.0f', left)) end
if left then return refuse(string.format('paused %.0f %.0f', left, still_evicts() and 1 or 0)) end
redis.call('SET', term_key, record or '')
return refuse('unrecorded ' .. replid)
