-- term.lua reads, reviews or records the current term; see README.md.
--
-- KEYS  1 the record of the term
-- ARGV  1 number of servers   2 1 if that number is only assumed
--       3 when the first term that this client has seen began, or 0
--       4 "read"; or "write", to review the term and make a write for a WAIT to confirm; or the
--         replication id under which a majority has confirmed a write, to record that term if it is
--         still the current one
-- Returns what readterm.lua and successor.lua return, or else "id began age replicas reviewed evicted settling evicts",
-- with times in ms. began and age are 0 without a record. settling is 1 during the wait of the first term.
-- evicts is 1 if the server is still evicting keys.
-- replicas is the number of replicas that respond. reviewed is 0 if a "write" is due: the notes are
-- missing, a full sync or a promotion has put the term in doubt, or it is time for the next heartbeat.
local term_key, servers, is_assumed = KEYS[1], tonumber(ARGV[1]), ARGV[2] == '1'
local known_term, action = tonumber(ARGV[3]), ARGV[4]
--#include termstate.lua

if is_assumed then
--#include successor.lua
--#include census.lua
end

-- This client has seen a term before the supposed first one, so the server has lost its data.
if known_term ~= 0 and known_term ~= began and is_first_term() then redis.call('DEL', first_key) end

-- A server without replicas also changes its id when it creates or frees its replication backlog, as
-- for redis-cli --rdb. Unlike a restart, that keeps its run id, and unlike a promotion, it leaves no
-- second id.
local function only_id_has_changed()
  local was_never_replica = string.find(info, 'master_replid2:0+\r')
  local could_continue = servers == 1 and notes and recorded_began <= now and was_never_replica and not has_evicted
  return could_continue and notes.run_id == server_field('run_id')
end

--#include beginterm.lua

if action ~= 'read' then
  if promoted then
    restart_heartbeat()
    promoted = false
  end
  if began and not notes then -- an earlier release may have stored the record alone
    write_notes(syncs, syncs, 0)
  elseif began and must_stay > 0 and syncs ~= notes.covered then
    review_term()
  elseif not began and only_id_has_changed() then
    write_record(recorded_began)
  end
end
if action == 'write' then
  redis.call('SET', term_key, record or '')
elseif action == replid and not began then
  begin_term()
end
-- A server with a term has all keys of the prefix, so its locks can share a floor; see raisefloor.lua.
if began and action ~= 'read' then redis.pcall('SET', term_key .. ':fence', '0', 'NX') end
local reviewed = began and notes and not promoted and (must_stay == 0 or leased or syncs == notes.covered)
if heartbeat and must_stay > 0 then
  local is_due = now - heartbeat.sent >= 1000
  if action ~= 'read' then
    continue_heartbeat(reviewed, is_due)
  elseif is_due then
    reviewed = false
  end
end

local replicas = 0
for _, replica in ipairs(responding) do
  if replica.online then replicas = replicas + 1 end
end
return string.format('%s %.0f %.0f %.0f %.0f %s %.0f %.0f',
  replid, began or 0, term_age(), replicas, reviewed and 1 or 0, evicted, is_settling() and 1 or 0, still_evicts() and 1 or 0)
