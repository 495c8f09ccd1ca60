-- termnotes.lua is included after readterm.lua, to read the notes on the record. They have a key of
-- their own, because clients of v0.14.0 reject a record with more fields. The notes are
-- "record|run_id|covered|pending|offset":
--   record   a copy of the record; notes on another record do not count
--   run_id   the server process that wrote them
--   covered  the server's count of full syncs, up to which the term is known to have continued
--   pending  the count that is being reviewed, or the same as covered; see reviewterm.lua
--   offset   the replication offset at which that review began
-- The including script gets notes_key, and notes, which is nil if there are none.
local notes_key, notes = term_key .. ':notes', nil
do
  local subject, run_id, covered, pending, offset = string.match(redis.call('GET', notes_key) or '', '^(%x+ %d+ %d+)|(%x*)|(%d+)|(%d+)|(%d+)$')
  if subject and subject == record then
    notes = {run_id = run_id, covered = tonumber(covered), pending = tonumber(pending), offset = tonumber(offset)}
  end
end
