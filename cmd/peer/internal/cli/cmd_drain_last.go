package cli

import (
	"net/http"
	"slices"

	"github.com/peerhq/peer/agent/api"
)

// lastInstances returns the services that the drain would leave without an instance in rotation, although
// they have others. A service with no other instance cannot be spared, and an election moves its own.
func (w *drainWaiter) lastInstances() ([]string, error) {
	inv, cancel := w.withTimeout(drainQueryTimeout)
	defer cancel()
	var all api.Services
	if _, err := inv.request(http.MethodGet, "/v1/services", nil, nil, &all); err != nil {
		return nil, err
	}
	var names []string
	for _, service := range all.Services {
		if losesLastInstance(service, inv.Flag("service")) {
			names = append(names, service.Name)
		}
	}
	if len(names) == 0 {
		return nil, nil
	}
	var shards api.Shards
	if _, err := inv.request(http.MethodGet, "/v1/shards", nil, nil, &shards); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(names, func(name string) bool {
		return slices.ContainsFunc(shards.Elections, func(e api.ShardSet) bool { return e.Service == name })
	}), nil
}

// losesLastInstance reports whether a drain takes away all of service's instances in rotation, and leaves
// some that are not. only is the value of --service.
func losesLastInstance(service api.ServiceGroup, only string) bool {
	var takesOne, leavesOne bool
	for _, instance := range service.Instances {
		isDrained := instance.Self && (only == "" || only == service.Name || only == instance.ID)
		switch {
		case isDrained:
			takesOne = takesOne || instance.Eligible
		case instance.Eligible:
			return false
		default:
			leavesOne = true
		}
	}
	return takesOne && leavesOne
}
