package declared

import (
	"cmp"
	"slices"

	"github.com/peerhq/peer/internal/app/jobs/jobapi"
	"github.com/peerhq/peer/internal/ledger"
)

// A State is what the hosts have declared. The zero value has nothing.
type State struct {
	index ledger.CrontabIndex
	texts map[string]*text
	past  past
}

// A File is the last declaration of one file of a host.
type File struct {
	jobapi.Crontab // without its Jobs
	Node           string
	// IsCalled is set while cron on that host keeps calling `peer cron` for it.
	IsCalled bool
}

// Files returns the files of all hosts.
func (s State) Files() (files []File) {
	for _, host := range s.index.Hosts {
		if t := s.texts[host.Digest]; t != nil {
			files = append(files, File{t.header, host.Node, s.isCalled(host)})
		}
	}
	return files
}

func (s State) isCalled(host ledger.CrontabHost) bool {
	return s.index.Now.Sub(host.Last) <= ledger.CrontabGap
}

// Has reports whether the last declaration of any file has the job name.
func (s State) Has(name string) bool {
	return slices.ContainsFunc(s.index.Hosts, func(host ledger.CrontabHost) bool {
		return s.texts[host.Digest].job(name) != nil && host.Last.After(s.index.Forgotten[name])
	})
}

// Callers returns the hosts on which cron keeps calling each job, sorted. Jobs with the same hosts share a slice.
func (s State) Callers() map[string][]string {
	nodesOf := map[*text][]string{}
	for _, host := range s.index.Hosts {
		if t := s.texts[host.Digest]; t != nil && s.isCalled(host) {
			nodesOf[t] = append(nodesOf[t], host.Node)
		}
	}
	type group struct{ nodes []string }
	groupOf := map[string]*group{}
	for t, nodes := range nodesOf {
		widened := map[*group]*group{}
		for _, j := range t.jobs {
			before := groupOf[j.Name]
			if widened[before] == nil {
				all := slices.Concat(cmp.Or(before, &group{}).nodes, nodes)
				slices.Sort(all)
				widened[before] = &group{slices.Compact(all)}
			}
			groupOf[j.Name] = widened[before]
		}
	}
	callers := make(map[string][]string, len(groupOf))
	for name, g := range groupOf {
		callers[name] = g.nodes
	}
	return callers
}

// A Place is where a job can be run by hand.
type Place struct {
	Node, User    string
	IsDefaultFile bool // its file is at DefaultPath
}

// PlaceOf returns the place of the job name on the host preferred, or else on the host that has declared it last.
func (s State) PlaceOf(name, preferred string) (place Place, found bool) {
	for _, host := range slices.Backward(s.index.Hosts) {
		if found && (host.Node != preferred || !s.isCalled(host)) {
			continue
		}
		t := s.texts[host.Digest]
		if t.job(name) == nil {
			continue
		}
		place = Place{host.Node, t.header.User, host.File == FileID(DefaultPath)}
		found = true
		if host.Node == preferred {
			break
		}
	}
	return place, found
}
