package web

// These are the values of Tag.Kind and Instance.Kind. The page puts them into the attribute
// data-kind, by which assets/style.css selects the style of a label.
const (
	styleHealthy   = "service" // a healthy service instance
	styleStandby   = "standby" // an instance that is draining or whose health check warns
	styleUnhealthy = "unwell"  // an instance that is unhealthy and gets no traffic
	styleMemberTag = "tag"     // a member's KEY=VALUE tag
	styleOverflow  = "more"    // the link "and N more" at the end of a truncated list
)
