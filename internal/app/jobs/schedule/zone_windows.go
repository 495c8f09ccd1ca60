package schedule

// Windows has no IANA time zone database, which an agent needs to tell when a job is overdue.
import _ "time/tzdata"
