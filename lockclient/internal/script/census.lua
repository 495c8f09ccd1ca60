-- census.lua is included after readterm.lua and successor.lua, to store how many replicas the primary has.
-- It updates census.replicas.
do
  -- The count falls only after ten minutes, so that a replica that has stalled is not promoted with a count of 0.
  local memory = 600000
  local replicas, fewer_since = count_online(info), 0
  if replicas < census.replicas then
    local since = census.fewer_since == '0' and now or tonumber(census.fewer_since)
    if now - since < memory then replicas, fewer_since = census.replicas, since end
  end
  local is_stored = census.id == replid and replicas == census.replicas and fewer_since == tonumber(census.fewer_since)
  if not is_stored and census.replicas + replicas > 0 then
    local run_id = field(redis.call('INFO', 'server'), 'run_id') or ''
    redis.call('SET', replicas_key, string.format('%s|%s|%.0f|%.0f', replid, run_id, replicas, fewer_since))
  end
  census.replicas = replicas
end
