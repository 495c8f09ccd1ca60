-- reviewterm.lua is included by term.lua, to decide whether a term continues after a full sync.
--
-- A primary keeps its id while it is cut off and replaced, and Sentinel may choose it again. A replica
-- that has followed another primary returns by a full sync. So the term continues only if must_stay
-- replicas have needed none. Redis counts the full syncs, but does not say whose they were, so each
-- is charged to one replica: first to those that are still loading, and then to the others.
--
-- A connection can be listed after its replica has left. So a replica counts as present only if it has
-- acknowledged a write that was made after the syncs began, and a review takes at least two calls.
local function review_term()
  if syncs ~= notes.pending then
    return write_notes(notes.covered, syncs, tonumber(string.match(info, 'master_repl_offset:(%d+)')))
  end
  local uncharged = syncs > notes.covered and syncs - notes.covered or syncs -- CONFIG RESETSTAT restarts the count
  local present, awaited, loading = 0, 0, {}
  for _, replica in ipairs(responding) do
    if replica.offset > notes.offset then
      present = present + 1
    elseif replica.offset > 0 then
      awaited = awaited + 1
    elseif not loading[replica.address] then -- a sync may use two connections
      loading[replica.address] = true
      uncharged = math.max(uncharged - 1, 0)
    end
  end
  local stayed = present - uncharged
  local has_majority = present >= math.floor(servers / 2) -- otherwise nothing is granted, and the verdict can wait
  if stayed >= must_stay then
    write_notes(syncs, syncs, 0)
  elseif has_majority and stayed + awaited < must_stay then
    began, record = nil, ''
    redis.call('SET', term_key, record)
  end
end
