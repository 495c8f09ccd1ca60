-- acquire.lua takes a lock, or a place in its queue. It is idempotent: if it is sent again with the
-- same id, for instance after a lost reply, the hold, its fence (fencing token) and the place in
-- the queue stay the same.
--
-- KEYS  1 lock   2 fence counter   3 queue   4 waiter records   5 shared holds
-- ARGV  1 request id   2 ttl in ms   3 meta (JSON that describes the holder)
--       4 "limit claim ticket notify_mode channel", packed into one string because each argument
--         costs time on the fast path, which does not parse them:
--           limit   x for an exclusive hold, else the maximum number of holders, 0 for any.
--                   With = before it, the request is refused if others use another limit.
--                   With + before that, this is the first attempt of a shared request.
--           claim   ms for which a waiter stays queued without a heartbeat; 0 means not to queue
--           ticket  the sort key in the queue from an earlier reply, or 0
--           notify_mode, channel   how to send the waiter a message, see handover.lua
--       6 optional: the stored value of a shared hold that was handed over to this request
-- Returns "1 fence since" if id holds the lock; since is the time of the grant in ms.
--         "0 position pttl ticket fence holder" if it does not. position and ticket are 0 if it
--         did not queue, pttl is the time left of the hold that ends first, fence is the last one
--         granted, and holder is the stored value of one holder.
--         "slots limit meta" if it is refused, with the limit and meta of a conflicting request.
local call, id, ttl, meta = redis.call, ARGV[1], ARGV[2], ARGV[3]
-- Fast path: a new exclusive request for a lock with no holder and no queue.
if string.find(ARGV[4], '^x %d+ 0 ') and call('EXISTS', KEYS[1], KEYS[3], KEYS[5]) == 0 then
--#include clock.lua
--#include raisefloor.lua
--#include grantfree.lua
end

local exclusive = string.byte(ARGV[4]) == 120 -- the letter x
--#include readlock.lua
-- A repeated request finds its own hold, and extends it.
if held and string.sub(held, 1, #id + 1) == id .. '|' then
  call('PEXPIRE', KEYS[1], ttl)
  return '1 ' .. string.gsub(string.match(held, '^%d+|%d+', #id + 2), '|', ' ')
end

--#include fence.lua
--#include sharedholds.lua
--#include handover.lua

local first, strict, limit, claim, ticket, notify_mode, channel = string.match(ARGV[4], '^(%+?)(=?)(%w+) (%d+) (%d+) (%a) (.*)$')
local t = call('TIME')
local now = t[1] * 1000 + math.floor(t[2] / 1000)
local shared_count, conflict = 0, nil
if not held then
  shared_count = prune_shared_holds(now)
  if shared_count > 0 and not exclusive then
    -- Only a repeated request that is not queued must search all holds for its own. Others read a
    -- sample, so that the cost does not grow with the holders. Strict holders agree with one
    -- another, so a sample shows their limit. And in a small semaphore, where each slot counts, a
    -- first attempt that its repetition has overtaken still finds its hold.
    local last = (first == '+' or call('ZSCORE', KEYS[3], id)) and 15 or -1
    local handed_over = ARGV[6] and call('ZSCORE', KEYS[5], ARGV[6]) and {ARGV[6]}
    for _, value in ipairs(handed_over or call('ZRANGE', KEYS[5], 0, last)) do
      if string.sub(value, 1, #id + 1) == id .. '|' then
        put_shared_hold(value, now, tonumber(ttl))
        return '1 ' .. string.gsub(string.match(value, '^%d+|%d+', #id + 2), '|', ' ')
      end
      -- A holder that does not state its slots agrees with everybody. -1 is any number.
      local meta, slots = string.match(value, '|({[^|]*,"slots":(%-?%d+)[^|]*)$')
      if slots == '-1' then slots = '0' end
      if slots and slots ~= limit then conflict = slots .. ' ' .. meta end
    end
  end
end

-- Checking the first live shared waiter is enough: strict waiters were checked when they queued.
if strict == '=' and not call('ZSCORE', KEYS[3], id) then
  for i = 0, call('ZCARD', KEYS[3]) - 1 do
    local waiter = call('ZRANGE', KEYS[3], i, i)[1]
    local record = call('HGET', KEYS[4], waiter) or ''
    local deadline, slots, meta = string.match(record, '^(%d+)|%d+|%a|(%d+)|.*|(.*)$')
    if deadline and tonumber(deadline) > now then
      if slots ~= limit then conflict = slots .. ' ' .. meta end
      break
    end
  end
  if conflict then return 'slots ' .. conflict end
end

local function is_free()
  return not held and (shared_count == 0 or limit == '0' or not exclusive and shared_count < tonumber(limit)) and call('EXISTS', KEYS[3]) == 0
end
local function grant()
  local fence, since = next_fence()
  local value = id .. '|' .. fence .. '|' .. since .. '|' .. ARGV[3]
  if exclusive then
    call('SET', KEYS[1], value, 'PX', ttl)
  else
    put_shared_hold(value, now, tonumber(ttl))
  end
  return '1 ' .. fence .. ' ' .. since
end

-- A ticket newer than the last fence, with no holder or queue, means that Redis lost its data.
-- Earlier waiters must get the chance to queue again, so a placeholder holds the lock for two
-- seconds: clients dial once a second, and back off for up to one and a half.
if not held and shared_count == 0 and call('EXISTS', KEYS[3]) == 0
  and tonumber(call('GET', KEYS[2]) or 0) < tonumber(ticket) then
  local fence, since = next_fence()
  held = '|' .. fence .. '|' .. since .. '|{"node":"nobody yet: Redis lost its data","ttl_ms":2000}'
  call('SET', KEYS[1], held, 'PX', 2000)
end
if is_free() then return grant() end

if claim ~= '0' then
  local last = call('ZRANGE', KEYS[3], -1, -1, 'WITHSCORES')[2]
  -- A new ticket is the server time in µs, raised if needed to sort after the last waiter.
  if ticket == '0' then
    local score = tonumber(call('ZSCORE', KEYS[3], id) or nil)
    if not score then
      score = t[1] * 1000000 + t[2]
      if last and tonumber(last) >= score then score = last + 1 end
    end
    ticket = string.format('%.0f', score)
  end
  call('ZADD', KEYS[3], ticket, id)
  call('HSET', KEYS[4], id, string.format('%.0f', now + claim) .. '|' .. claim .. '|' .. notify_mode
    .. '|' .. limit .. '|' .. channel .. '|' .. ARGV[3])
  -- An abandoned queue expires after two hours. The first waiter of each hour (3.6e9 µs) and every
  -- heartbeat extend the expiry.
  if not last or math.floor(last / 3.6e9) ~= math.floor(ticket / 3.6e9) then
    call('PEXPIRE', KEYS[3], 7200000)
    call('PEXPIRE', KEYS[4], 7200000)
  end
end

if not held then
  local caller_grant = hand_over(shared_count, id, ttl)
  if caller_grant then return '1 ' .. caller_grant end
  held = call('GET', KEYS[1])
  if not held then shared_count = prune_shared_holds(now) end
  -- The queue may have contained only dead waiters, which hand_over has now removed.
  if claim == '0' and is_free() then return grant() end
end

local position = 0
if claim ~= '0' then position = call('ZRANK', KEYS[3], id) + 1 end
--#include firsthold.lua
return '0 ' .. position .. ' ' .. pttl .. ' ' .. ticket .. ' ' .. fence .. ' ' .. held
