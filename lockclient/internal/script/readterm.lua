-- readterm.lua is included to read the record of the current term. README.md defines both words.
--
-- The including script sets term_key, and servers to its client's number of servers. It sets on_miniredis to
-- false, or to the function that gives the reply on that server. It gets:
--   info, stats   the replies to INFO replication and INFO stats
--   field         the function that reads a decimal or hexadecimal field from such a reply
--   replid        the replication id
--   evicted       the server's count of evicted keys; has_evicted is true if it has changed in the term
--   still_evicts  the function that tells whether the server has evicted keys, and is about to evict more
--   now           the server time in ms
--   record        the stored record, or false
--   began         recorded_began, the time in the record; or nil if the record does not count: it is of another
--                 term, or its majority was smaller, or the clock has been set back or a key evicted since
-- Returns "noid denied" if the user may not run INFO, "noid miniredis" without that function, and
-- "noid missing" if there is no id. A replica returns what primaryonly.lua returns.
local function field(text, name)
  local _, colon = string.find(text, name .. ':', 1, true)
  return colon and string.match(text, '^%x+', colon + 1)
end
local info, stats = redis.pcall('INFO', 'replication'), redis.pcall('INFO', 'stats')
local failure = type(info) == 'table' and info.err or type(stats) == 'table' and stats.err
if failure then
  if string.find(failure, 'section (replication) is not supported', 1, true) then
    if on_miniredis then return on_miniredis() end
    return 'noid miniredis'
  end
  local denied = string.find(failure, 'ACL') or string.find(failure, "can't run")
  return denied and 'noid denied' or 'noid missing'
end
--#include primaryonly.lua
local replid = field(info, 'master_replid')
if not replid then return 'noid missing' end
local evicted_key, evicted = term_key .. ':evicted', field(stats, 'evicted_keys') or '0'
local has_evicted = evicted ~= (redis.call('GET', evicted_key) or '0')
local function still_evicts()
  if evicted == '0' then return false end
  local memory = redis.call('INFO', 'memory')
  local limit = tonumber(field(memory, 'maxmemory') or 0)
  -- An eviction frees only what the next write needs, so a cache that evicts stays close to its limit.
  local is_nearly_full = limit > 0 and tonumber(field(memory, 'used_memory') or 0) > 0.8 * limit
  return is_nearly_full and not string.find(memory, 'maxmemory_policy:noeviction', 1, true)
end
local time = redis.call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local record = redis.call('GET', term_key)
local recorded_id, recorded_servers, recorded_began = string.match(record or '', '^(%x+) (%d+) (%d+)$')
recorded_began = tonumber(recorded_began or '')
local began = recorded_began
if recorded_id ~= replid or tonumber(recorded_servers) < servers or began > now or has_evicted then began = nil end
