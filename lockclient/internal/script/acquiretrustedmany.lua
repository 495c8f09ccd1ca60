-- acquiretrustedmany.lua stands for several calls of acquiretrusted.lua, and compares the record once. See acquiremany.lua.
local key_count = 6
local function alone(KEYS, ARGV)
--#include acquiretrusted.lua
end
--#include sameterm.lua
local term_fields = is_same_term and ''
--#include acquiremany.lua
