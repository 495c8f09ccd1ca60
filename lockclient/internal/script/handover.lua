-- handover.lua, included after fence.lua and sharedholds.lua by the scripts that may
-- free a lock. hand_over(n, me, ttl) gives a lock that nobody holds alone, and n
-- share, to those whose turn it is: the first live waiter, and when that one
-- shares, the next ones as long as they may share it too. If me is among them,
-- it gets it for ttl and "fence since" is returned; others get it for their claim
-- and are told by name. One whose deadline has passed is cut off, and one whose
-- process hears nothing is gone: the next one, then. But if nobody in the queue
-- hears anything, this server has just become the primary and they are all
-- subscribed to the old one: then silence proves nothing.
--
-- A grant is only published for a hold that exists, because replicas pass it on
-- to their subscribers, whom PUBLISH does not count. Whether a process hears is
-- tried with an empty message.
--
-- A waiter's record is "deadline|claim|ear|limit|channel|meta", with no | in meta.
-- The deadline is in server ms. ear says how to call it: P by PUBLISH, S by
-- SPUBLISH, in lower case while its process may not be subscribed yet, so that
-- silence proves nothing. limit is x for one that wants the lock alone, else with
-- how many it shares it, 0 for any number.
local function publish(notify_mode, channel, message)
  return redis.call((notify_mode == 'P' or notify_mode == 'p') and 'PUBLISH' or 'SPUBLISH', channel, message) > 0
end
local function notify_waiter(id, message)
  local notify_mode, channel = string.match(redis.call('HGET', KEYS[4], id) or '', '^%d+|%d+|(%a)|%w+|(.*)|[^|]*$')
  return notify_mode and publish(notify_mode, channel, message)
end
local function no_waiter_subscribed()
  for _, id in ipairs(redis.call('ZRANGE', KEYS[3], 0, -1)) do
    if notify_waiter(id, '') then return false end
  end
  return true
end
local function hand_over(shared_count, caller_id, ttl)
  local caller_grant = false
  local failed_over -- whether nobody in the queue hears; nil until that is tried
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
        granted = failed_over or notify_mode == 'p' or notify_mode == 's' or publish(notify_mode, channel, '')
        if not granted and failed_over == nil then
          failed_over = no_waiter_subscribed()
          granted = failed_over
        end
        if granted then
          publish(notify_mode, channel, 'grant ' .. id .. ' ' .. fence .. ' ' .. since .. ' ' .. claim .. ' ' .. KEYS[1])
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
