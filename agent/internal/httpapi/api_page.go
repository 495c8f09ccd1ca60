package httpapi

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/agent/internal/web"
	"github.com/peerhq/peer/internal/app/lockinfo"
	"github.com/peerhq/peer/internal/base/duration"
)

const (
	// pageRuns limits how many runs (executions of a command under a lock) one page draws on its
	// timelines. pageRunsPerLock limits each lock's share on a page with many locks, so that the
	// runs of a command that restarts constantly do not displace those of a nightly job.
	pageRuns        = 5000
	pageRunsPerLock = 40
	// pageTimeout bounds how long the page waits for Redis, so that it quickly shows an outage.
	pageTimeout = 1500 * time.Millisecond
)

// pageAPI serves the status page.
type pageAPI struct {
	agent        Agent
	pages        *web.Pages
	lockSource   *locksAPI
	lockCache    *pageCache[api.Locks]
	historyCache *pageCache[pageHistory]
}

// A pageHistory has the runs for the timelines, and the elections among their names. Both are cached
// together, because Redis may lose its data while the runs are still shown.
type pageHistory struct {
	runs      api.History
	elections web.ElectionIndex
}

func newPageAPI(a Agent, pages *web.Pages, locks *locksAPI) pageAPI {
	return pageAPI{a, pages, locks, newPageCache[api.Locks](), newPageCache[pageHistory]()}
}

// pageParams are the query parameters of the HTML page and of /page.json.
var pageParams = []string{"member", "service", "election", "lock", "outages", "filter", "sort", "span", "all"}

func parsePageQuery(q *query) (web.Query, error) {
	out := web.Query{Filter: q.single("filter"), Sort: q.single("sort"), All: q.boolean("all")}
	if out.Sort != "" && web.MemberSortColumns[strings.TrimPrefix(out.Sort, "-")] == nil {
		q.fail("use one of "+strings.Join(slices.Sorted(maps.Keys(web.MemberSortColumns)), ", "), "members have no column %.40q", out.Sort)
	}
	if q.boolean("outages") {
		out.Kind = web.KindOutages
	}
	for _, kind := range web.Kinds {
		name := q.single(string(kind))
		if name == "" {
			continue
		}
		if out.Kind != web.Overview {
			q.fail("leave one of them out", "the parameters %s and %s cannot be combined", out.Kind, kind)
		}
		out.Kind = kind
		out.Name = name
	}
	if s := q.single("span"); s != "" {
		var err error
		out.Span, err = duration.Parse(strings.ReplaceAll(s, " ", "")) // the page itself writes "7 d"
		if err != nil || out.Span < time.Second {
			q.fail("use a duration such as span=12h or span=7d", "span %.40q is not a duration of a second or more", s)
		}
	}
	return out, q.err
}

func (a pageAPI) html(r *request) (any, error) {
	var b bytes.Buffer
	status := http.StatusOK
	q, err := parsePageQuery(r.query)
	if err != nil {
		status = http.StatusBadRequest
		err = a.pages.RenderRefusal(&b, toProblem(err))
	} else {
		err = a.pages.Render(&b, a.view(r.Context(), q))
	}
	if err != nil {
		panic(err) // the template is embedded and renders every view
	}
	return rawResponse{status, "text/html; charset=utf-8", b.Bytes()}, nil
}

// data serves the page's content as JSON, from which its script refreshes it.
func (a pageAPI) data(r *request) (any, error) {
	q, err := parsePageQuery(r.query)
	if err != nil {
		return nil, err
	}
	return a.view(r.Context(), q), nil
}

// view collects the agent's state and returns the content of the page that q selects.
func (a pageAPI) view(ctx context.Context, q web.Query) web.View {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	snap := web.Snapshot{Query: q, Status: a.agent.View.Status(ctx), Members: a.agent.View.Members()}
	hasRedis := lockinfo.RedisStateOf(snap.Status.Locks.Backend) != lockinfo.RedisNone
	snap.RecordedElections = web.ElectionIndex{}
	if hasRedis { // before Shards reads Redis again, so that they match the names in the status
		maps.Copy(snap.RecordedElections, a.agent.History.ExpectedElections())
	}
	services, err := a.agent.Services.Services()
	snap.Services = services
	snap.ServicesProblem = toProblem(err)
	snap.Shards, _ = a.agent.Elections.Shards() // ServicesProblem already reports the same error
	a.agent.Elections.SetStates(snap.Shards.Elections)
	if hasRedis {
		var history pageHistory
		var wg sync.WaitGroup
		wg.Go(func() { history, snap.HistoryProblem = a.runHistory(ctx, q, snap.Status.Events.Seq) })
		if jobs, ok := a.agent.Jobs.RecentJobs(); ok {
			snap.Jobs = jobs.Jobs
		}
		if a.agent.RecordedShards != nil {
			snap.RecordedShards = a.agent.RecordedShards(snap.Status.Verdict.Problems)
		}
		a.addLocks(ctx, &snap)
		wg.Wait()
		snap.History = history.runs
		maps.Copy(snap.RecordedElections, history.elections)
	} else {
		snap.LocksProblem = api.KindNoRedis.Problem("",
			"set redis.url in the configuration, or start with --redis redis://HOST:6379")
	}
	snap.Events = a.keptEvents(ctx, snap.Status.Events.Seq)
	snap.Outages = outagesAPI{a.agent.Outages}.all()
	return web.NewView(snap)
}

// runHistory returns the runs for the timelines of the page that q selects. seq is the sequence
// number of the agent's newest event; a change of seq makes the cache expire sooner. The page of
// one election or lock bypasses the cache.
func (a pageAPI) runHistory(ctx context.Context, q web.Query, seq uint64) (pageHistory, *api.Problem) {
	if q.Kind == web.KindElection || q.Kind == web.KindLock {
		history, err := a.readHistory(ctx, api.HistoryQuery{Name: q.Name, Limit: pageRuns})
		return history, toProblem(err)
	}
	history, problem, _ := a.historyCache.get(ctx, seq, func(ctx context.Context) (pageHistory, error) {
		ctx, cancel := context.WithTimeout(ctx, redisTimeout)
		defer cancel()
		return a.readHistory(ctx, api.HistoryQuery{Limit: pageRuns, PerName: pageRunsPerLock})
	})
	return history, problem
}

// readHistory reads the runs first, so that the elections cover the newest of them too.
func (a pageAPI) readHistory(ctx context.Context, q api.HistoryQuery) (pageHistory, error) {
	runs, err := a.agent.History.History(ctx, q)
	if err != nil {
		return pageHistory{}, lockError(err)
	}
	elections, err := a.agent.History.RecordedElections(ctx)
	if err != nil {
		return pageHistory{}, lockError(err)
	}
	return pageHistory{runs, elections}, nil
}

// addLocks fills in the lock fields of snap.
func (a pageAPI) addLocks(ctx context.Context, snap *web.Snapshot) {
	electionLocks := web.NewElectionIndex(snap.Shards)
	snap.Locks, snap.LocksProblem, snap.LocksAge = a.lockCache.get(ctx, snap.Status.Events.Seq, func(ctx context.Context) (api.Locks, error) {
		return readLocks(ctx, a.lockSource, electionLocks)
	})
	snap.Locks = withLeasesAged(snap.Locks, snap.LocksAge)
	if snap.Query.Kind == web.KindLock && snap.Locks.Next != "" { // the list is truncated and may lack the requested lock
		snap.Locks, snap.LocksProblem = a.oneLock(ctx, snap.Query.Name)
	}
}

// oneLock returns a list with only the named lock, or an empty list if the lock has neither
// holders nor waiters.
func (a pageAPI) oneLock(ctx context.Context, name string) (api.Locks, *api.Problem) {
	l, err := a.agent.Locks.Lock(ctx, name)
	if err != nil || len(l.Holds())+len(l.Waiters) == 0 {
		return api.Locks{}, toProblem(lockError(err))
	}
	return api.Locks{Locks: []api.Lock{l}}, nil
}

// keptEvents returns the events that the agent still has. seq is the number of the newest.
func (a pageAPI) keptEvents(ctx context.Context, seq uint64) []api.Event {
	if seq == 0 {
		return nil // Feed.Events would block until the first event
	}
	events, _ := a.agent.Feed.Events(ctx, api.EventID{}) // it fails only while it waits
	return events
}

func (a pageAPI) asset(r *request) (any, error) {
	f, ok := a.pages.Asset(r.PathValue("file"))
	if !ok {
		return nil, api.KindNotFound.Problem("there is no "+truncatedPath(r.URL), "reload the page: its assets change with the agent's version")
	}
	r.w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	return rawResponse{http.StatusOK, f.Type, f.Body}, nil
}
