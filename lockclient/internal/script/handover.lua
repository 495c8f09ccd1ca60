-- handover.lua passes a free lock to the next waiters in its queue. The scripts that may free a
-- lock include it after fence.lua and sharedholds.lua.
--
-- KEYS  1 lock   3 queue (ids sorted by arrival)   4 waiter records (a hash by id)
--
-- A waiter's record is "deadline|claim|notify_mode|limit|channel|meta":
--   deadline     server time in ms at which the waiter is dropped, unless it sends a heartbeat
--   claim        ms for which a lock that is handed over is first granted
--   notify_mode  P for PUBLISH, S for SPUBLISH. It is in lower case while the waiter's process may
--                not be subscribed yet, so that a message without a receiver proves nothing.
--   limit        x for an exclusive hold, else the maximum number of holders, 0 for any number
--   meta         JSON that describes the waiter; it contains no |
-- publish sends a message, and returns whether any subscriber received it.
local function publish(notify_mode, channel, message)
  return redis.call((notify_mode == 'P' or notify_mode == 'p') and 'PUBLISH' or 'SPUBLISH', channel, message) > 0
end
-- notify_waiter publishes a message on the channel of the waiter id.
local function notify_waiter(id, message)
  local notify_mode, channel = string.match(redis.call('HGET', KEYS[4], id) or '', '^%d+|%d+|(%a)|%w+|(.*)|[^|]*$')
  return notify_mode and publish(notify_mode, channel, message)
end
-- no_waiter_subscribed probes every waiter with an empty message.
local function no_waiter_subscribed()
  for _, id in ipairs(redis.call('ZRANGE', KEYS[3], 0, -1)) do
    if notify_waiter(id, '') then return false end
  end
  return true
end
--#include evidence.lua
-- hand_over grants a lock that has no exclusive holder, and shared_count shared ones, to the first
-- live waiter. If that waiter shares the lock, the following ones get it too, as long as their
-- limits allow. If caller_id is among them, it gets the lock for ttl, and "fence since" is
-- returned. Other waiters are sent a message, and get it for their claim, or else for a whole time
-- to live if evidence.lua allows that.
--
-- A waiter is dropped if its deadline has passed, or if its process is not subscribed. But if no
-- waiter at all is subscribed, this server has probably just become the primary and they are all
-- still subscribed to the old one, so none is dropped for that reason.
--
-- Subscriptions are probed with an empty message, and a grant is published only for a hold that
-- exists: replicas forward messages to their own subscribers, which PUBLISH does not count.
local function hand_over(shared_count, caller_id, ttl)
  local caller_grant = false
  local failed_over -- whether no waiter is subscribed; nil until that is probed
  while true do
    local id
    if shared_count == 0 then
      id = redis.call('ZPOPMIN', KEYS[3])[1]
    else
      id = redis.call('ZRANGE', KEYS[3], 0, 0)[1]
    end
    if not id then return caller_grant end
    local record = redis.call('HGET', KEYS[4], id) or ''
    local deadline, claim, notify_mode, limit, channel, meta =
      string.match(record, '^(%d+)|(%d+)|(%a)|(%w+)|(.*)|([^|]*)$')
    -- Stop at a live waiter that cannot join the current shared holders.
    if shared_count > 0 then
      if limit == 'x' or limit and limit ~= '0' and shared_count >= tonumber(limit) then
        local t = redis.call('TIME')
        if tonumber(deadline) > t[1] * 1000 + t[2] / 1000 then return caller_grant end
      end
      redis.call('ZREM', KEYS[3], id)
    end
    redis.call('HDEL', KEYS[4], id)
    if deadline then
      local fence, since = next_fence()
      local granted = id == caller_id
      if granted then
        caller_grant, claim = fence .. ' ' .. since, ttl
      elseif tonumber(deadline) > tonumber(since) then
        local is_assumed_live = failed_over or notify_mode == 'p' or notify_mode == 's'
        local is_subscribed = not is_assumed_live and publish(notify_mode, channel, '')
        granted = is_assumed_live or is_subscribed
        if not granted and failed_over == nil then
          failed_over = no_waiter_subscribed()
          granted = failed_over
        end
        if granted then
          local evidence = ''
          if is_subscribed and notify_mode == 'P' and limit == 'x' then
            claim, evidence = lease_and_evidence(claim, since - (deadline - claim), meta)
          end
          publish(notify_mode, channel, 'grant ' .. id .. ' ' .. fence .. ' ' .. since .. ' ' .. claim .. ' ' .. KEYS[1] .. evidence)
        end
      end
      if granted then
        local value = id .. '|' .. fence .. '|' .. since .. '|' .. meta
        if limit == 'x' then
          redis.call('SET', KEYS[1], value, 'PX', claim)
          return caller_grant
        end
        put_shared_hold(value, tonumber(since), tonumber(claim))
        shared_count = shared_count + 1
      end
    end
  end
end
