package httpapi

// allRoutes is the route table without an agent behind it: tests may read it, but not call its
// handlers.
var allRoutes = routes(Agent{}, nil, &metricsAPI{}, nil)

// RouteLevels returns the minimum access level of every route, by pattern.
func RouteLevels() map[string]string {
	out := map[string]string{}
	for _, rt := range allRoutes {
		out[rt.pattern] = rt.level.String()
	}
	return out
}
