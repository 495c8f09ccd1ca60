package web

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/internal/app/describe"
)

// Members is the view model of the status page's table of cluster members.
type Members struct {
	Total string   `json:"total"` // the row count as text, such as "3 of 12 members"
	Alone bool     `json:"alone"` // there is no member except this agent
	Rows  []Member `json:"rows"`  // members with a problem first

	Unseen []Unseen `json:"unseen"`
}

// Unseen is a member that the agent knew before its last restart and has not seen since.
type Unseen struct {
	Key  string `json:"key"`
	Name string `json:"name"`
	Text string `json:"text"`
}

func unseenRows(us []api.StatusUnseen) []Unseen {
	out := make([]Unseen, len(us))
	for i, u := range us {
		absent := formatDuration(time.Duration(u.AbsentMS) * time.Millisecond)
		out[i] = Unseen{Key: rowKey(i, u.Name), Name: sanitize(u.Name), Text: sanitize("at " + u.Addr + ", absent for " + absent)}
	}
	slices.SortStableFunc(out, func(a, b Unseen) int { return compareNatural(a.Name, b.Name) })
	return out
}

// Member is one row of the members table. Its strings are formatted for display.
type Member struct {
	ID             string    `json:"id"` // the target of links to this row
	Key            string    `json:"key"`
	Name           string    `json:"name"`
	Link           string    `json:"link"`
	Self           bool      `json:"self"` // the member is this agent
	State          string    `json:"state"`
	Cause          string    `json:"cause"`    // why the member is in State, or why it is draining
	OutOfRotation  bool      `json:"held"`     // alive, but excluded from load balancing
	Rotation       string    `json:"rotation"` // whether load balancing selects it, in words
	Since          Timestamp `json:"since"`
	RTT            string    `json:"rtt"`
	Version        string    `json:"version"`
	VersionDiffers bool      `json:"skew"` // Version differs from this agent's
	Addr           string    `json:"addr"`
	Tags           []Tag     `json:"tags"`
	Instance       string    `json:"instance"` // ID of the agent process; distinguishes members with the same name

	age     time.Duration // time since the last change of State
	rttMS   float64       // negative if unknown
	elected []Tag         // those of Tags that are healthy services of elections
}

// stateAgeColumn names the column that shows for how long a member has been in its state.
const stateAgeColumn = "for"

// MemberSortColumns maps the name of each sortable column to its comparison function.
var MemberSortColumns = map[string]func(a, b Member) int{
	"name":         func(a, b Member) int { return compareNatural(a.Name, b.Name) },
	"state":        func(a, b Member) int { return cmp.Compare(stateOrder[a.State], stateOrder[b.State]) },
	stateAgeColumn: func(a, b Member) int { return cmp.Compare(a.age, b.age) },
	"rtt":          func(a, b Member) int { return cmp.Compare(a.rttMS, b.rttMS) },
	"version":      func(a, b Member) int { return compareNatural(a.Version, b.Version) },
	"addr":         func(a, b Member) int { return compareNatural(a.Addr, b.Addr) },
}

// Tag is one label in a member's row: a member tag, or a service that the member runs.
type Tag struct {
	Key  string `json:"key"`
	Text string `json:"text"`
	// Kind selects the style: styleMemberTag, or for a service styleHealthy, styleStandby or
	// styleUnhealthy.
	Kind string `json:"kind"`
}

// stateOrder gives the sort order of states: problems first, members that have left last.
var stateOrder = map[string]int{"failed": 0, "suspect": 1, "alive": 2, "held": 2, "left": 3}

// membersTable returns the members that match q's filter, in q's sort order, up to maxRows.
func membersTable(ms api.Members, st api.Status, q Query) Members {
	f := newFilter(q.Filter)
	out := Members{Rows: make([]Member, 0, len(ms.Members)), Unseen: unseenRows(st.Cluster.Unseen)}
	listed := map[string]bool{}
	for _, m := range ms.Members {
		if m.State != api.StateUnseen { // unseen members are listed in out.Unseen
			row := memberRow(m, st, st.AsOf)
			if listed[m.Name] { // members may share a name, but not an ID
				row.ID = rowID(KindMember, row.Key)
			}
			listed[m.Name] = true
			if len(f) == 0 { // a filter must find each service, and show what it has found
				row.Tags = foldElected(row.Tags, row.elected)
			}
			out.Rows = append(out.Rows, row)
		}
	}
	all := len(out.Rows)
	out.Alone = all+len(out.Unseen) <= 1
	out.Rows = filterSlice(out.Rows, func(m Member) bool {
		// A row matches if each word of the filter occurs in one of its columns or tags.
		unmatchedWords := f.wordsNotIn(m.Name, m.State, m.Cause, m.Rotation, m.Version, m.Addr)
		for _, t := range m.Tags {
			unmatchedWords = unmatchedWords.wordsNotIn(t.Text)
		}
		return len(unmatchedWords) == 0
	})
	out.Unseen = filterSlice(out.Unseen, func(u Unseen) bool { return f.matches(u.Name, u.Text) })
	column, descending := strings.CutPrefix(q.Sort, "-")
	compare, ok := MemberSortColumns[column]
	if !ok {
		compare = MemberSortColumns["state"]
	}
	slices.SortStableFunc(out.Rows, func(a, b Member) int {
		return cmp.Or(compare(a, b), compareNatural(a.Name, b.Name), cmp.Compare(a.Instance, b.Instance))
	})
	if descending {
		slices.Reverse(out.Rows)
	}
	out.Total = countShown(min(len(out.Rows), maxRows), all, "member")
	if len(out.Rows) > maxRows {
		out.Rows = out.Rows[:maxRows]
		out.Total += truncatedSuffix
	}
	return out
}

// memberRow formats m for display. st is the status of this agent.
func memberRow(m api.Member, st api.Status, now time.Time) Member {
	r := Member{
		ID:             rowID(KindMember, m.Name),
		Key:            m.Name + " " + m.Instance,
		Name:           sanitize(m.Name),
		Link:           linkTo(KindMember, m.Name),
		Self:           m.Self,
		State:          sanitize(string(m.State)),
		Cause:          sanitize(describe.Cause(m.State, m.Cause, m.Addr)),
		OutOfRotation:  m.State == api.StateAlive && !m.Eligible,
		Since:          Timestamp{ISO: m.Since.UTC().Format(time.RFC3339), Text: formatDuration(now.Sub(m.Since))},
		age:            now.Sub(m.Since),
		Rotation:       "out of rotation",
		RTT:            "–",
		Version:        cmp.Or(sanitize(m.Version), "–"),
		VersionDiffers: m.Version != "" && st.Node.Version != "" && m.Version != st.Node.Version && m.State != api.StateLeft,
		Addr:           sanitize(m.Addr),
		Tags:           []Tag{},
		Instance:       m.Instance,
		rttMS:          -1,
	}
	if m.Eligible {
		r.Rotation = "in rotation"
	}
	if m.Draining && r.Cause == "" {
		r.Cause = sanitize(describe.WithDrainReason("draining", m.DrainReason))
	}
	if m.RTTMS != nil && !m.Self && m.State == api.StateAlive { // the RTT of a member that is not alive is stale
		r.RTT = formatMillis(*m.RTTMS)
		r.rttMS = *m.RTTMS
	}
	// A member announces one service instance for each election shard that it owns. The healthy
	// ones of each service are collapsed into a single tag. shards counts them by service name; -1
	// means that the tag has been added. Such an instance has the shard's number and its fencing
	// token in Meta.
	shards := map[string]int{}
	for _, s := range m.Services {
		if _, kind := serviceTag(s); kind == styleHealthy && s.Meta["shard"] != "" && s.Meta["fence"] != "" {
			shards[s.Name]++
		}
	}
	for _, s := range m.Services {
		text, kind := serviceTag(s)
		switch n := shards[s.Name]; {
		case kind != styleHealthy:
		case n < 0:
			continue
		case n > 1:
			text = s.Name + ": " + plural(n, "shard")
			shards[s.Name] = -1
		case n == 1:
			text = s.Name + ": elected"
		}
		tag := Tag{Key: "service " + text, Text: sanitize(text), Kind: kind}
		r.Tags = append(r.Tags, tag)
		if kind == styleHealthy && shards[s.Name] != 0 {
			r.elected = append(r.elected, tag)
		}
	}
	for _, k := range slices.Sorted(maps.Keys(m.Tags)) {
		r.Tags = append(r.Tags, Tag{Key: "tag " + k, Text: sanitize(k + "=" + m.Tags[k]), Kind: styleMemberTag})
	}
	return r
}

// maxElectedTags is how many services of elections a member's row names. One host often leads most
// elections, and its row would then take several lines.
const maxElectedTags = 2

// foldElected returns tags with one tag in place of all in elected, if those are too many.
func foldElected(tags, elected []Tag) []Tag {
	if len(elected) <= maxElectedTags {
		return tags
	}
	first := slices.Index(tags, elected[0])
	others := filterSlice(tags, func(t Tag) bool { return !slices.Contains(elected, t) })
	return slices.Insert(others, first, Tag{Key: "elected", Text: plural(len(elected), "elected service"), Kind: styleHealthy})
}

// serviceTag returns the Text and Kind of the Tag for s.
func serviceTag(s api.Service) (text, kind string) {
	text = describe.Instance(s.Name, s.ID)
	kind = styleHealthy
	if s.Port != 0 {
		text = describe.InstanceWithPort(s)
	}
	if s.Health != "" && s.Health != api.HealthPassing {
		text = text + " " + string(s.Health)
		kind = styleUnhealthy
	}
	if s.Health == api.HealthWarning {
		kind = styleStandby
	}
	if s.Draining {
		text += " " + describe.WithDrainReason("draining", s.DrainReason)
		if kind == styleHealthy {
			kind = styleStandby
		}
	}
	return text, kind
}
