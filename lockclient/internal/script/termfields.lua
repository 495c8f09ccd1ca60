-- termfields.lua is included after termwait.lua. It sets term_fields to the text that acquireterm.lua appends to a grant.
--#include termnotes.lua
--#include heartbeat.lua
local covered = promoted and -1 or leased and -2 or notes and notes.covered or -1
local term_fields = string.format(' %.0f %.0f', covered, began)
