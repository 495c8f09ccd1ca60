package api

import "time"

// SetProgramStart puts the program's start on the clock of a synctest bubble.
func (c *Client) SetProgramStart(start time.Time) { c.outage.programStart = start }
