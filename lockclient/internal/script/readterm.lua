-- readterm.lua is included to read the record of the current term. README.md defines both words.
--
-- The including script sets term_key, and servers to its client's number of servers. It gets:
--   info, replid  the reply to INFO replication, and the id
--   now           the server time in ms
--   record        the stored record, or false
--   began         recorded_began, the time in the record; or nil if the record does not count: it is of
--                 another term, or its majority was smaller, or the clock has been set back since
-- Returns "noid denied" if the user may not run INFO, and "noid missing" if there is no id.
local info = redis.pcall('INFO', 'replication')
if type(info) == 'table' then
  local denied = string.find(info.err, 'ACL') or string.find(info.err, "can't run")
  return denied and 'noid denied' or 'noid missing'
end
local replid = string.match(info, 'master_replid:(%x+)')
if not replid then return 'noid missing' end
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local record = redis.call('GET', term_key)
local recorded_id, recorded_servers, recorded_began = string.match(record or '', '^(%x+) (%d+) (%d+)$')
recorded_began = tonumber(recorded_began or '')
local began = recorded_began
if recorded_id ~= replid or tonumber(recorded_servers) < servers or began > now then began = nil end
