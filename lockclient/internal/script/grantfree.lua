-- grantfree.lua is included to grant a lock that has no holder and no queue to an exclusive request, and to return
-- the reply. KEYS[1] and KEYS[2] are the lock and its fence counter. The including script sets id, ttl and meta,
-- and gets fence, since and counter_ms from clock.lua and raisefloor.lua.
--#include raisefence.lua
redis.call('SET', KEYS[1], id .. '|' .. fence .. '|' .. since .. '|' .. meta, 'PX', ttl)
return '1 ' .. fence .. ' ' .. since
