package suspend

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/peerhq/peer/agent/api"
)

// KnownNames returns the sorted names of all jobs and elections that the history, gossip or a held lock shows.
func KnownNames(ctx context.Context, c *api.Client) ([]string, error) {
	var names []string
	jobs, err := c.Jobs(ctx)
	if err != nil {
		return nil, err
	}
	for _, job := range jobs.Jobs {
		names = append(names, job.Name)
	}
	status, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	for _, problem := range status.Expected.Problems { // such as an election that has lost its candidates
		names = append(names, problem.Name)
	}
	shards, err := c.Shards(ctx)
	if p, ok := errors.AsType[*api.Problem](err); err != nil && (!ok || p.Kind() != api.KindNotJoined) {
		return nil, err
	}
	for _, election := range shards.Elections {
		names = append(names, election.Name)
	}
	locks, err := c.Locks(ctx)
	for _, lock := range locks.Locks {
		for _, hold := range lock.Holds() {
			names = append(names, workOf(lock.Name, hold.Role)...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

// workOf returns the job or the election for which the lock name is held in this role, or nothing.
func workOf(name string, role api.Role) []string {
	switch role {
	case api.RoleJob, api.RoleLeader, api.RoleFixedLeader:
		return []string{name}
	case api.RoleShard:
		election, _, _ := strings.CutLast(name, "/")
		return []string{election}
	}
	return nil
}
