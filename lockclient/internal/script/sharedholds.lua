-- sharedholds.lua is included by the scripts that handle shared holds. KEYS[5] is a sorted set of
-- their values, scored by their expiry. All times are in ms.
--
-- prune_shared_holds(now) removes the expired holds, and returns how many are left.
-- put_shared_hold(value, now, ttl) adds or extends a hold, and makes the set last as long as its
-- last hold.
local function prune_shared_holds(now)
  if redis.call('EXISTS', KEYS[5]) == 0 then return 0 end
  redis.call('ZREMRANGEBYSCORE', KEYS[5], '-inf', now)
  return redis.call('ZCARD', KEYS[5])
end
local function put_shared_hold(value, now, ttl)
  redis.call('ZADD', KEYS[5], string.format('%.0f', now + ttl), value)
  local last = redis.call('ZRANGE', KEYS[5], -1, -1, 'WITHSCORES')[2]
  redis.call('PEXPIRE', KEYS[5], string.format('%.0f', math.max(last - now, ttl)))
end
