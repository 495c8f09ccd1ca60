-- acquiretermmany.lua stands for several calls of acquireterm.lua, and checks the term once. See acquiremany.lua.
local key_count = 7
local function alone(KEYS, ARGV)
--#include acquireterm.lua
end

-- check_term returns the fields of a grant as its second result, because the included scripts return their refusals as
-- the first. Each request then meets the refusal by itself.
local function check_term()
  local acquire = false
--#include termwait.lua
  if not may_grant then return end
--#include termfields.lua
  return nil, term_fields
end
local _, term_fields = check_term()
--#include acquiremany.lua
