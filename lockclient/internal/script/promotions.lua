-- promotions.lua is included by heartbeat.lua, to tell whether Sentinel has chosen this primary again; see
-- README.md. The including script gets promotions_key and count_promotions. It also gets promoted, which is
-- true if there is a heartbeat and the server's count is not the stored one.
local promotions_key, promoted = term_key .. ':promotions', false

local function count_promotions()
  local stats = redis.pcall('INFO', 'commandstats')
  if type(stats) ~= 'string' then return 0 end
  local function calls(command) return tonumber(string.match(stats, 'cmdstat_' .. command .. ':calls=(%d+)') or 0) end
  return calls('slaveof') + calls('replicaof')
end

if heartbeat and servers >= 3 then -- fewer servers have no majority without the primary
  local id, count = string.match(redis.call('GET', promotions_key) or '', '^(%x+)|(%d+)|%d+$')
  local stored_count = id == replid and tonumber(count) or 0
  promoted = count_promotions() ~= stored_count
end
