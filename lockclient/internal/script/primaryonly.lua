-- primaryonly.lua is included to fail on a replica as if it were read-only. A writable one would otherwise grant
-- beside its primary, whose replication id it shares. The including script sets info to the reply to INFO replication.
if type(info) == 'string' and string.find(info, 'role:slave', 1, true) then
  return redis.error_reply('READONLY this server is a replica')
end
