-- beginterm.lua is included by term.lua, whose locals it uses. begin_term records a new term.
-- If the number of servers is only assumed, the first term has a shorter pause; see README.md.
local function begin_term()
  local has_no_trace = known_term == 0 and (record or '') == '' and redis.call('EXISTS', notes_key) == 0
  if is_assumed and has_no_trace and not still_evicts() then
    redis.call('SET', first_key, string.format('%.0f', now))
  end
  write_record(now)
end
