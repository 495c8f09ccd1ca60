-- reviewterm.lua is included by termstate.lua, to decide whether a term continues after a full sync or a
-- promotion; see README.md. It uses the locals of that file, and overwrites began, record and heartbeat.
local primary_offset = tonumber(string.match(info, 'master_repl_offset:(%d+)') or 0)
local majority_replicas = math.floor(servers / 2)

local function write_heartbeat(confirmed)
  redis.call('SET', heartbeat_key, string.format('%s|%.0f|%.0f|%.0f', replid, now, primary_offset, confirmed), 'KEEPTTL')
end

-- The heartbeat ends an hour after the last full sync, so a healthy cluster has none.
local function prolong_heartbeat() redis.call('PEXPIRE', heartbeat_key, 3600000) end

local function continue_heartbeat(reviewed, is_due)
  local acknowledged = 0
  for _, replica in ipairs(responding) do
    if replica.offset > heartbeat.offset then acknowledged = acknowledged + 1 end
  end
  if reviewed and acknowledged >= majority_replicas then
    write_heartbeat(heartbeat.sent)
  elseif is_due then
    write_heartbeat(heartbeat.confirmed)
  end
end

local function restart_heartbeat()
  write_heartbeat(0)
  heartbeat = nil -- the next call continues it
  redis.call('SET', promotions_key, string.format('%s|%.0f|%.0f', replid, count_promotions(), syncs))
end

local function end_term()
  began, record = nil, ''
  redis.call('SET', term_key, record)
  restart_heartbeat()
  prolong_heartbeat()
end

local function review_term()
  if leased then
    prolong_heartbeat()
    return write_notes(syncs, syncs, 0)
  end
  local uncharged = syncs > notes.covered and syncs - notes.covered or syncs -- CONFIG RESETSTAT restarts the count
  if math.max(#responding, servers - 1) - uncharged < must_stay then return end_term() end -- whoever responds
  if syncs ~= notes.pending then return write_notes(notes.covered, syncs, primary_offset) end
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
  local has_majority = present >= majority_replicas -- otherwise nothing is granted, and the verdict can wait
  if stayed >= must_stay then
    write_notes(syncs, syncs, 0)
  elseif has_majority and stayed + awaited < must_stay then
    end_term()
  end
end
