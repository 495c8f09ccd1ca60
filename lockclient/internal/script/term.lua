-- term.lua reads or records the current term, see readterm.lua.
--
-- KEYS  1 the record of the term
-- ARGV  1 number of servers
--       2 "read"; or "write", to make a write for a WAIT to confirm; or the replication id under
--         which a majority has confirmed a write, to record that term if it is still the current one
-- Returns "id began age replicas", with times in ms. began and age are 0 without a record. replicas
-- is the number of replicas that respond.
local term_key, servers = KEYS[1], tonumber(ARGV[1])
--#include readterm.lua
if ARGV[2] == 'write' then
  redis.call('SET', term_key, record or '')
elseif ARGV[2] == replid and not began then
  began = now
  redis.call('SET', term_key, string.format('%s %s %.0f', replid, ARGV[1], began))
end
-- A replica reports every second, and lag is the age of its last report in whole seconds.
local replicas = 0
for lag in string.gmatch(info, 'state=online,offset=%d+,lag=(%d+)') do
  if tonumber(lag) <= 3 then replicas = replicas + 1 end
end
return string.format('%s %.0f %.0f %.0f', replid, began or 0, now - (began or now), replicas)
