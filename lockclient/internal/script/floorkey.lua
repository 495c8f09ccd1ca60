-- floorkey.lua is included to set floor_key, the key of the prefix's floor: the highest fencing token that any of its
-- locks has had. KEYS[1] is a lock. The floor is not declared in KEYS, so a server may refuse the access; use pcall.
local floor_key = (string.match(KEYS[1], '^(.*){') or '') .. 'term:fence'
