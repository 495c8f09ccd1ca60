-- beginterm.lua is included by term.lua, whose locals it uses. begin_term records a new term.
-- If the number of servers is only assumed, two kinds of term have a shorter pause; see README.md.
local function begin_term()
  local may_shorten = is_assumed and evicted == '0'
  local has_no_trace = known_term == 0 and (record or '') == '' and redis.call('EXISTS', notes_key) == 0
  if may_shorten and has_no_trace then
    redis.call('SET', first_key, string.format('%.0f', now))
    return write_record(now)
  end
  local has_restarted = notes and notes.run_id ~= server_field('run_id')
  if may_shorten and is_alone and has_restarted and was_never_replica then
    -- INFO subtracts two times in whole seconds, so its uptime can be too large by one.
    local uptime = math.max(tonumber(server_field('uptime_in_seconds') or 0) - 1, 0)
    return write_record(math.max(now - uptime * 1000, 1))
  end
  write_record(now)
end
