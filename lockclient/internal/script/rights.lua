-- rights.lua finds the commands of locks that the user may not run. It writes nothing, so it also runs
-- on a replica. Before Redis 7 it can only show, by running at all, that the user may use scripts and
-- the keys.
--
-- KEYS  1 a lock
-- ARGV  1 a channel   2 the number of servers, or 0 with Config.AllowTwoHolders
-- Returns their names, separated by spaces.
local ok, may_run = pcall(function() return redis.acl_check_cmd end)
if not ok or not may_run then return '' end
local key, channel = KEYS[1], ARGV[1]
local commands = {
  {'PING'}, {'TIME'}, {'EVALSHA', '', 1, key}, {'PUBLISH', channel, ''}, {'SUBSCRIBE', channel},
  {'GET', key}, {'SET', key, ''}, {'GETSET', key, ''}, {'DEL', key}, {'EXISTS', key}, {'PEXPIRE', key, 0}, {'PTTL', key},
  {'ZADD', key, 0, ''}, {'ZREM', key, ''}, {'ZRANGE', key, 0, 0}, {'ZRANK', key, ''}, {'ZSCORE', key, ''},
  {'ZPOPMIN', key}, {'ZCARD', key}, {'ZREMRANGEBYSCORE', key, 0, 0},
  {'HGET', key, ''}, {'HSET', key, '', ''}, {'HDEL', key, ''}, {'HMGET', key, ''},
}
local servers = tonumber(ARGV[2])
if servers > 0 then table.insert(commands, {'INFO'}) end
if servers > 1 then table.insert(commands, {'WAIT', 0, 0}) end
local denied = {}
for _, command in ipairs(commands) do
  local known, allowed = pcall(may_run, unpack(command))
  if not known or not allowed then table.insert(denied, command[1]) end
end
return table.concat(denied, ' ')
