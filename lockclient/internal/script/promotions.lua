-- promotions.lua is included by heartbeat.lua, to tell whether Sentinel has chosen this primary again; see
-- README.md. The including script gets promotions_key and count_promotions. It also gets promoted, which is
-- true if there is a heartbeat and the server's count is not the stored one; and syncs_at_last_count.
local promotions_key, promoted, syncs_at_last_count = term_key .. ':promotions', false, nil

local function count_promotions()
  local stats = redis.pcall('INFO', 'commandstats')
  if type(stats) ~= 'string' then return 0 end
  local function calls(command) return tonumber(string.match(stats, 'cmdstat_' .. command .. ':calls=(%d+)') or 0) end
  return calls('slaveof') + calls('replicaof')
end

if heartbeat and servers >= 3 then -- fewer servers have no majority without the primary
  local id, count, syncs = string.match(redis.call('GET', promotions_key) or '', '^(%x+)|(%d+)|(%d+)$')
  local stored_count = 0
  if id == replid then stored_count, syncs_at_last_count = tonumber(count), tonumber(syncs) end
  promoted = count_promotions() ~= stored_count
end
