-- successor.lua is included if the number of servers is only assumed. There may be more, so a successor needs
-- so many replicas that its predecessor cannot have enough; see README.md.
--
-- The including script sets term_key and servers. It gets count_online, replicas_key, and the fields of that key
-- in census: the primary that wrote it, the most replicas that it has had lately, and since when it has had fewer.
-- Returns "outnumbered needed online" while this server may be a second primary.
local replicas_key, census = term_key .. ':replicas', {}
census.id, census.run_id, census.replicas, census.fewer_since =
  string.match(redis.call('GET', replicas_key) or '', '^(%x+)|(%x*)|(%d+)|(%d+)$')
census.replicas = tonumber(census.replicas or 0)

-- Tools such as redis-cli --rdb have the port 0.
local function count_online(replication)
  return select(2, string.gsub(replication, ',port=[1-9]%d*,state=online,offset=%d+,lag=[0-3]%D', ''))
end

do
  local confirming = math.floor(servers / 2)
  local needed = census.replicas - confirming
  if needed > confirming then -- otherwise the WAIT asks for as many
    local replication = redis.call('INFO', 'replication')
    local online = count_online(replication)
    if online < needed and not string.find(replication, 'master_replid:' .. census.id, 1, true) then
      -- A primary also changes its id an hour after its last replica has left; see term.lua.
      local is_same_process = string.find(redis.call('INFO', 'server'), 'run_id:' .. census.run_id .. '\r', 1, true)
      local was_never_replica = string.find(replication, 'master_replid2:0+\r')
      if not (is_same_process and was_never_replica) then return string.format('outnumbered %.0f %.0f', needed, online) end
    end
  end
end
