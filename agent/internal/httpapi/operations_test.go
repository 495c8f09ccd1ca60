package httpapi

import (
	"github.com/peerhq/peer/agent/api"
	"github.com/peerhq/peer/selector"
)

// An operation holds the parts of a route's OpenAPI description that cannot be derived from the
// route and its types.
type operation struct {
	id      string // stable: client generators name functions by it
	summary string
	more    string     // further sentences
	body    any        // a value of the type that is read; nil: none
	answer  any        // a value of the type that is answered with 200, as JSON
	status  []int      // status codes of a success; default 200
	types   []string   // content types of the answer; default JSON
	fails   []api.Kind // problem kinds in addition to the ones of every route
	problem any        // a value of the type that problems have; default api.Problem
}

// Content types of answers, beside those that the handlers name.
const (
	typePlain = "text/plain"
	typeYAML  = "application/yaml"
)

// lockErrorKinds returns the problem kinds that all lock routes share, plus more.
func lockErrorKinds(more ...api.Kind) []api.Kind {
	return append([]api.Kind{api.KindRedis, api.KindNoRedis}, more...)
}

// operations has every route by its pattern.
var operations = map[string]operation{
	"GET /{$}":              {id: "page", summary: "The status page", types: []string{"text/html"}},
	"GET /page.json":        {id: "pageData", summary: "What the page shows, for its own script; it changes with the page", types: []string{typeJSON}},
	"GET /static/{file...}": {id: "asset", summary: "An asset of the page", types: []string{"*/*"}, fails: []api.Kind{api.KindNotFound}},

	"GET /livez":  {id: "live", summary: "Whether the process should be restarted; depends on no peer and no Redis", answer: api.Health{}, status: []int{200, 503}, types: []string{typeJSON, typePlain}},
	"GET /readyz": {id: "ready", summary: "Whether the agent should get work", answer: api.Health{}, status: []int{200, 503}, types: []string{typeJSON, typePlain}},

	"GET /v1/status": {id: "status", summary: "This agent's one picture of itself and the cluster", answer: api.Status{}},
	"GET /v1/doctor": {
		id: "doctor", summary: "What is wrong with the cluster, this host and the shared Redis, found out by trying", answer: api.Diagnosis{},
		more:  "It takes a second when all is well, and up to half a minute.",
		fails: []api.Kind{api.KindNoMember, api.KindStopping, api.KindTooManyStreams},
	},
	"GET /v1/members": {id: "members", summary: "The members, sorted by name", answer: api.Members{}, fails: []api.Kind{api.KindTooManyStreams}},
	"GET /v1/members/{name}": {
		id: "member", summary: "One member; of two with one name, the one that is handed out", answer: api.Member{},
		fails: []api.Kind{api.KindNoMember, api.KindTooManyStreams},
	},
	"POST /v1/members/{name}/forget": {
		id: "forget", summary: "Drop a member that is failed, left, or remembered and not seen since the start, for the whole cluster", answer: api.Forgotten{},
		fails: []api.Kind{api.KindNoMember, api.KindLiving},
	},
	"POST /v1/forget-failed": {
		id: "forgetFailed", summary: "Drop all members that are failed, left, or remembered and not seen since the start, for the whole cluster", answer: api.Forgotten{},
	},
	"GET /v1/next": {
		id: "next", summary: "Take a turn: the next live peers", answer: api.Next{}, types: []string{typeJSON, typePlain},
		fails: []api.Kind{api.KindNoPeers, api.KindNoMatch, api.KindNoOwner},
	},
	"POST /v1/next/report": {
		id: "report", summary: "Tell how a request to a peer has gone", body: api.NextReport{}, answer: struct{}{},
		fails: []api.Kind{api.KindNoService, api.KindNoMember},
	},

	"GET /v1/services": {id: "services", summary: "The services of the whole cluster", answer: api.Services{}, fails: []api.Kind{api.KindTooManyStreams}},
	"GET /v1/services/{name}": {
		id: "service", summary: "One service, wherever it runs", answer: api.ServiceGroup{},
		fails: []api.Kind{api.KindNoService, api.KindTooManyStreams},
	},
	"PUT /v1/services/{name}": {
		id: "register", summary: "Register a service of this host, or replace it", body: api.Registration{}, answer: api.Registered{},
		more:  "At the unix socket it belongs to the user who registers it; over plain TCP it is everybody's.",
		fails: []api.Kind{api.KindServiceID, api.KindServiceFixed, api.KindNotKept},
	},
	"DELETE /v1/services/{name}": {
		id: "deregister", summary: "Take back a registration", answer: struct{}{},
		fails: []api.Kind{api.KindNoService, api.KindServiceID, api.KindServiceFixed, api.KindNotKept},
	},
	"POST /v1/services/{name}/hold": {
		id: "holdService", summary: "Register an instance for as long as the connection is open",
		more: "A stream of lines, of which the first confirms the registration. The default id is NAME-PORT, with a suffix if another address has that id. Connections with the same id share the instance. When the last one closes, the instance is critical until expire_after_ms has passed, 10 minutes by default.",
		body: api.Registration{}, answer: serviceHoldEvent{}, types: []string{typeNDJSON},
		fails: []api.Kind{api.KindServiceID, api.KindServiceFixed, api.KindTooManyStreams, api.KindStopping},
	},
	"POST /v1/services/{name}/release": {
		id: "releaseService", summary: "End a hold without reporting a crash", body: serviceRelease{}, answer: struct{}{},
		more: "Releasing the last hold removes the instance unless it is drained. An unknown lease is not an error.",
	},
	"PUT /v1/services/{name}/pass": {
		id: "pass", summary: "A sign of life of a service with a TTL", body: api.PassRequest{}, answer: struct{}{},
		fails: []api.Kind{api.KindNoService, api.KindServiceID, api.KindNotTTL},
	},
	"POST /v1/services/{name}/outcomes": {
		id: "outcomes", summary: "Tell how the requests of a program that picks by itself have gone", body: api.Outcomes{}, answer: struct{}{},
		more:  "Once a second at most. An instance that fails the callers on most hosts is taken out of rotation for all.",
		fails: []api.Kind{api.KindNoService},
	},
	"PUT /v1/services/{name}/load": {
		id: "load", summary: "Say how busy a service of this host is", body: api.LoadRequest{}, answer: struct{}{},
		more:  "It counts for half a minute, and reaches other hosts within seconds.",
		fails: []api.Kind{api.KindNoService, api.KindServiceID},
	},
	"PUT /v1/services/{name}/drain": {
		id: "drainService", summary: "Keep new work away from a service of this host, or end that", body: api.DrainRequest{}, answer: api.Drain{},
		fails: []api.Kind{api.KindNoService},
	},
	"PUT /v1/drain": {
		id: "drainHost", summary: "Keep new work away from this host, or end that", body: api.DrainRequest{}, answer: api.Drain{},
		more: "It stays a member, its agent stays ready, and what is under way goes on.",
	},
	"GET /v1/tags": {id: "tags", summary: "The tags of this host, and where each comes from", answer: api.Tags{}},
	"PATCH /v1/tags": {
		id: "changeTags", summary: "Set and unset tags of this host, over those of its configuration", body: api.TagsRequest{}, answer: api.Tags{},
		fails: []api.Kind{api.KindNotKept},
	},
	"POST /v1/elections/{name}/candidates": {
		id: "stand", summary: "Announce a candidate for as long as the connection is open", body: api.Candidacy{}, answer: api.Election{}, types: []string{typeNDJSON},
		more: "A stream of lines: a view whenever it has changed, and an empty line after 5 s without one. It takes no lock: the candidate does, and says what it owns.",
	},
	"PUT /v1/elections/{name}/candidates/{id}": {
		id: "own", summary: "Say which shards a candidate of this host owns", body: api.OwnRequest{}, answer: struct{}{},
		fails: []api.Kind{api.KindNotPossible},
	},
	"GET /v1/shards":        {id: "shards", summary: "Who owns the shards of each election", answer: api.Shards{}},
	"GET /v1/shards/{name}": {id: "shardSet", summary: "Who owns the shards of one election", answer: api.ShardSet{}, fails: []api.Kind{api.KindNoElection}},

	"GET /v1/sd/prometheus": {id: "prometheus", summary: "Targets for the HTTP service discovery of Prometheus", answer: []targetGroup{}},

	"GET /v1/locks":        {id: "locks", summary: "The locks of the shared Redis, sorted by name, at most 1000 in one answer", answer: api.Locks{}, fails: lockErrorKinds()},
	"GET /v1/locks/{name}": {id: "lock", summary: "One lock", answer: api.Lock{}, fails: lockErrorKinds(api.KindNoLock)},
	"POST /v1/locks/{name}": {
		id: "acquireLock", summary: "Take a lock; renew it in time, or it is lost",
		more: "The lock is the client's until the lease runs out: send …/renew in less than its time to live.",
		body: api.LockRequest{}, answer: api.Lease{},
		fails: lockErrorKinds(api.KindLockHeld, api.KindSlotsDiffer, api.KindTooManyLeases, api.KindTooManyStreams, api.KindStopping),
	},
	"POST /v1/locks/{name}/renew": {
		id: "renewLock", summary: "Keep a lease for its whole time to live from now on", body: api.LeaseRequest{}, answer: api.Lease{},
		more:  "A resumable lease or hold of an earlier agent is resumed, for the same user and with the same fence.",
		fails: lockErrorKinds(api.KindNoLease, api.KindLockLost, api.KindStopping),
	},
	"DELETE /v1/locks/{name}": {
		id: "releaseLock", summary: "Give a lease back, or take the lock by force from whoever has it",
		more: "With force the body is empty.",
		body: api.LeaseRequest{}, answer: api.Released{},
		fails: lockErrorKinds(api.KindNoLease, api.KindNoLock, api.KindLockLost),
	},
	"GET /v1/history":        {id: "history", summary: "The runs under locks on all hosts, newest first", answer: api.History{}, fails: lockErrorKinds()},
	"GET /v1/history/{name}": {id: "historyOf", summary: "The runs under one lock, or of an election and its shards, newest first", answer: api.History{}, fails: lockErrorKinds()},
	"POST /v1/history/{name}": {
		id: "recordRun", summary: "Record the start or the end of a run under a lease", body: api.RunReport{}, answer: struct{}{},
		fails: lockErrorKinds(api.KindNoLease),
	},
	"DELETE /v1/history/{name}": {
		id: "forgetHistory", summary: "Stop expecting an election or a job, until it runs again", answer: struct{}{},
		fails: lockErrorKinds(api.KindNoLock, api.KindLockHeld),
	},
	"POST /v1/locks/{name}/release": {
		id: "releaseLockByPost", summary: "The same as DELETE /v1/locks/{name}, for clients that send no body with DELETE",
		body: api.LeaseRequest{}, answer: api.Released{},
		fails: lockErrorKinds(api.KindNoLease, api.KindNoLock, api.KindLockLost),
	},
	"POST /v1/locks/{name}/hold": {
		id: "holdLock", summary: "Hold a lock for as long as the connection lives",
		more: "A stream of lines. Closing the connection releases the lock, or leaves the queue. So does a host that acknowledges no line until the last one has expired.",
		body: api.LockRequest{}, answer: api.HoldEvent{}, types: []string{typeNDJSON},
		fails: lockErrorKinds(api.KindLockHeld, api.KindSlotsDiffer, api.KindTooManyStreams, api.KindStopping),
	},
	"GET /v1/events": {
		id: "events", summary: "Follow what happens, from now or from since", answer: api.Event{}, types: []string{typeSSE, typeNDJSON},
		more:  "The header Last-Event-ID, INSTANCE.SEQ, means the same as since, and wins. An event of type reset says that some are missing before it, or that the agent was restarted.",
		fails: []api.Kind{api.KindTooManyStreams},
	},

	"POST /v1/events": {
		id: "send", summary: "Tell an event to all members", body: api.SendRequest{}, answer: api.Sent{},
		more:  "Each of them has it in its events, at least once, and so has one that starts within a minute.",
		fails: []api.Kind{api.KindTooManyEvents},
	},
	"POST /v1/events/wait": {
		id: "sendAndWait", summary: "Send an event, and list the answer of each addressed member", body: api.WaitRequest{}, answer: api.Answer{}, types: []string{typeNDJSON},
		more:  "A stream of lines that ends with the last answer. If it ends while a member is still waiting, the agent has stopped.",
		fails: []api.Kind{api.KindTooManyEvents, api.KindNoMatch, api.KindNotJoined, api.KindTooManyStreams},
	},
	"POST /v1/events/answer": {
		id: "answer", summary: "Report the result of a handler for an event that has wait_ms", body: api.AnswerRequest{}, answer: struct{}{},
		more: "The handler's stream of events must still be open. A result for which nobody waits is dropped.",
	},

	"POST /v1/join": {
		id: "join", summary: "Join the cluster through any of some addresses", body: api.JoinRequest{}, answer: api.JoinResult{},
		more:  "The problem says of each address why it did not answer, in joined and errors.",
		fails: []api.Kind{api.KindJoinFailed}, problem: joinProblem{},
	},
	"POST /v1/leave": {id: "leave", summary: "Say goodbye and stop", status: []int{202}, answer: struct {
		State string `json:"state"`
	}{}},

	"GET /v1/keyring": {id: "keyring", summary: "Which gossip keys every member has", answer: api.Keyring{}},
	"POST /v1/keyring": {
		id: "changeKeyring", summary: "Change the gossip keys of every member", body: api.KeyringRequest{}, answer: api.Keyring{},
		fails: []api.Kind{api.KindNoKey, api.KindKeysKept},
	},

	"GET /v1/config": {id: "config", summary: "The settings in force, and where each comes from", answer: api.Settings{}, types: []string{typeJSON, typeYAML}},
	"POST /v1/reload": {
		id: "reload", summary: "Read the settings again, and take all that changed or nothing", answer: api.Reload{},
		fails: []api.Kind{api.KindNotReloadable, api.KindBadSettings},
	},
	"PUT /v1/log-level": {id: "logLevel", summary: "Change what the agent logs, for a while or until it is restarted", body: api.LogLevel{}, answer: api.LogLevel{}},
	"GET /v1/logs":      {id: "logs", summary: "The newest lines of the agent's log", answer: api.Logs{}, fails: []api.Kind{api.KindTooManyStreams}},
	"GET /debug/pprof/{profile...}": {
		id: "profile", summary: "Go's profiles, at the unix socket only and when http.pprof is set", types: []string{"*/*"},
		fails: []api.Kind{api.KindNotAllowed},
	},

	"GET /metrics":      {id: "metrics", summary: "Metrics for Prometheus", types: []string{typePlain}},
	"GET /openapi.json": {id: "openapi", summary: "This document", types: []string{typeJSON}},
}

// policies are the names of all that selector knows.
func policies() (names []string) {
	for p := selector.Policy(0); ; p++ {
		if _, err := selector.ParsePolicy(p.String()); err != nil {
			return names
		}
		names = append(names, p.String())
	}
}

// parameters has every query parameter by its name, or by operation and name
// where one means something else there.
var parameters = map[string]schema{
	"member":           {Type: "string", Description: "Show this member instead of the overview."},
	"page.service":     {Type: "string", Description: "Show this service instead of the overview."},
	"pageData.service": {Type: "string", Description: "Show this service instead of the overview."},
	"election":         {Type: "string", Description: "Show this election instead of the overview."},
	"lock":             {Type: "string", Description: "Show this lock and its runs instead of the overview."},
	"filter":           {Type: "string", Description: "Only the rows that have all these words."},
	"sort":             {Type: "string", Example: "-rtt", Description: "The column that sorts the members; after a - it descends."},
	"span":             {Type: "string", Example: "24h", Description: "The time that the timelines show; default: what fits their last runs."},
	"verbose":          {Type: "boolean", Description: "List every check."},
	"state":            {Type: "array", Items: &schema{Type: "string", Enum: memberStates}, Description: "Any of these; repeated or with commas."},
	"tag":              {Type: "array", Items: &schema{Type: "string"}, Description: "KEY:VALUE of the member; several must all match."},
	"doctor.name":      {Type: "string", Description: "Only the ways to this member."},
	"service":          {Type: "string", Description: "Only those that run this service."},
	"name":             {Type: "string", Description: "Exact, or with * and ?."},
	"index":            {Type: "integer", Format: "int64", Minimum: new(0), Description: "Answer only when something newer than this is known. Take it from the header X-Peer-Index."},
	"wait":             {Type: "string", Example: "30s", Description: "How long to wait for that, at the most 10m; default 30s."},
	"policy":           {Type: "string", Words: append(policies(), string(api.PolicyOwner)), Description: "How to pick; default round_robin."},
	"key":              {Type: "string", Description: "For policies that pick by key."},
	"after":            {Type: "string", Description: "Only names after this one: the next of the answer before."},
	"limit":            {Type: "integer", Description: "How many at most: 1 to 1000 locks, or 1 to 10000 runs. Default: 1000."},
	"per_name":         {Type: "integer", Description: "How many runs of each lock at most."},
	"exclude":          {Type: "array", Items: &schema{Type: "string"}, Description: "Names to leave out; repeated or with commas."},
	"count":            {Type: "integer", Minimum: new(1), Maximum: new(maxCount), Description: "How many distinct peers; default 1."},
	"changes":          {Type: "boolean", Description: "Only the instances on hosts where some have changed since index: see since and nodes in the answer. It has all of them when the agent does not know what has changed."},
	"service_tag":      {Type: "string", Description: "Only instances with this tag."},
	"next.service_tag": {Type: "array", Items: &schema{Type: "string"}, Description: "A tag of the service; several must all match."},
	"explain":          {Type: "boolean", Description: "Say where everybody stands and why, and take no turn."},
	"format":           {Type: "string", Enum: []string{"json", "text"}, Description: "text: one HOST:PORT a line, as Accept: text/plain does."},
	"config.format":    {Type: "string", Enum: []string{"json", "yaml"}, Description: "yaml: a peer.yaml, without origins."},
	"eligible":         {Type: "boolean", Description: "Only instances that are handed out."},
	"force":            {Type: "boolean", Description: "Take it from its holder, who is told; then the body is empty."},
	"since":            {Type: "string", Description: "Only events behind this one: SEQ, or INSTANCE.SEQ, which holds over a restart; 0 for all that are kept."},
	"handle":           {Type: "string", Description: "While this stream is open, the senders of events with this name wait for the client's answer. It needs the access level use."},
	"handler":          {Type: "string", Description: "With handle: a random id that the client chooses, and repeats in its answers."},
	"level":            {Type: "string", Enum: []string{"trace", "debug", "info", "warn", "error"}, Description: "Only lines of this level and above."},
	"seconds":          {Type: "integer", Description: "How long to measure."},
	"debug":            {Type: "integer", Description: "1 or 2 for text."},
	"gc":               {Type: "integer", Description: "1 collects garbage first."},
	"name[]":           {Type: "array", Items: &schema{Type: "string"}, Description: "Only these."},
}
