-- termstate.lua is included by the scripts that may change the term. The including script sets term_key,
-- servers and is_assumed. It gets all that is stored about the term, the server's state, and the functions that write.
local on_miniredis = false
--#include readterm.lua
--#include firstterm.lua
--#include termnotes.lua
--#include heartbeat.lua
local function server_field(name)
  local text = redis.pcall('INFO', 'server')
  return type(text) == 'string' and field(text, name)
end

-- term_age returns the age in ms that counts for the pause. After its wait, the first term pauses no lock.
local function term_age()
  local longest_ttl = 86400000
  return now - (began or now) + (is_first_term() and longest_ttl or 0)
end

local function is_settling() return is_first_term() and now < began + first_term_wait end

-- Another primary can have had a majority only if fewer than this many replicas have stayed.
local must_stay = math.floor((servers - 1) / 2)
local syncs = tonumber(field(stats, 'sync_full') or 0)

local function write_notes(covered, pending, offset)
  local run_id = server_field('run_id') or ''
  redis.call('SET', notes_key, string.format('%s|%s|%.0f|%.0f|%.0f', record, run_id, covered, pending, offset))
  notes = {run_id = run_id, covered = covered, pending = pending, offset = offset}
end

local function write_record(time)
  began = time
  record = string.format('%s %.0f %.0f', replid, servers, began)
  redis.call('SET', term_key, record)
  if has_evicted then redis.call('SET', evicted_key, evicted) end
  write_notes(syncs, syncs, 0)
end

-- A replica reports every second, and lag is the age of its last report in whole seconds.
local responding = {}
for address, state, offset, lag in string.gmatch(info, '(ip=[^,]*,port=%d+),state=([%w_]+),offset=(%d+),lag=(%d+)') do
  if tonumber(lag) <= 3 then
    table.insert(responding, {address = address, online = state == 'online', offset = tonumber(offset)})
  end
end

--#include reviewterm.lua
