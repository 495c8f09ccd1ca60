-- evidence.lua is included by handover.lua, so that a waiter can take a lock without asking again; see README.md.
--
-- lease_and_evidence is for an exclusive waiter that is subscribed, and was last heard from silence ms ago. It returns
-- the lease in ms that the waiter gets, and the text that ends its message. Normally those are its claim and nothing.
--
-- A waiter that was heard from within 250 ms is as likely to be alive as a new holder. On a single primary it gets its
-- whole time to live, and " ID EVICTED BEGAN": what acquiretrusted.lua and the end of its batch would have read.
-- On a busy lock, every waiter is that recent, so any lost host costs a whole time to live. Hence the limit of 30 s.
local function lease_and_evidence(claim, silence, meta)
  local ttl = silence < 250 and string.match(meta, ',"ttl_ms":(%d+)')
  if not ttl or tonumber(ttl) > 30000 then return claim, '' end
  -- The record is not declared in KEYS, so a server may refuse it.
  local record = redis.pcall('GET', (string.match(KEYS[1], '^(.*){') or '') .. 'term')
  local began = type(record) == 'string' and string.match(record, '^%x+ 1 (%d+)$')
  if not began then return claim, '' end
  local function read(section, name)
    local text = redis.pcall('INFO', section)
    if type(text) ~= 'string' or string.find(text, '\nrole:slave', 1, true) then return false end
    local _, colon = string.find(text, name, 1, true)
    return colon and string.match(text, '^%x+', colon + 1)
  end
  local id, evicted = read('replication', '\nmaster_replid:'), read('stats', '\nevicted_keys:')
  if not id or not evicted then return claim, '' end
  return ttl, ' ' .. id .. ' ' .. evicted .. ' ' .. began
end
