-- term.lua reads, reviews or records the current term; see README.md.
--
-- KEYS  1 the record of the term
-- ARGV  1 number of servers
--       2 "read"; or "write", to review the term and make a write for a WAIT to confirm; or the
--         replication id under which a majority has confirmed a write, to record that term if it is
--         still the current one
-- Returns "id began age replicas reviewed", with times in ms. began and age are 0 without a record.
-- replicas is the number of replicas that respond. reviewed is 0 if a "write" is due: the notes are
-- missing, a full sync or a promotion has put the term in doubt, or it is time for the next heartbeat.
local term_key, servers, action = KEYS[1], tonumber(ARGV[1]), ARGV[2]
--#include termstate.lua

-- A server without replicas also changes its id when it creates or frees its replication backlog, as
-- for redis-cli --rdb. Unlike a restart, that keeps its run id, and unlike a promotion, it leaves no
-- second id.
local function only_id_has_changed()
  local could_continue = servers == 1 and notes and recorded_began <= now and string.find(info, 'master_replid2:0+\r')
  return could_continue and notes.run_id == info_field('server', 'run_id')
end

if action ~= 'read' then
  if promoted then
    review_promotion()
    promoted = false
  end
  if began and not notes then -- a client of v0.14.0 has stored the record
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
  write_record(now)
end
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
return string.format('%s %.0f %.0f %.0f %.0f', replid, began or 0, now - (began or now), replicas, reviewed and 1 or 0)
