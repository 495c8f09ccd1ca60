-- termnotes.lua is included after readterm.lua, to read the notes on the record; see README.md.
-- The including script gets notes_key, and notes, which is nil if there are none.
local notes_key, notes = term_key .. ':notes', nil
do
  local subject, run_id, covered, pending, offset = string.match(redis.call('GET', notes_key) or '', '^(%x+ %d+ %d+)|(%x*)|(%d+)|(%d+)|(%d+)$')
  if subject and subject == record then
    notes = {run_id = run_id, covered = tonumber(covered), pending = tonumber(pending), offset = tonumber(offset)}
  end
end
