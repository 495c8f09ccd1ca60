package environ

import (
	"net/url"
	"strconv"
	"strings"
)

// enclosingLocksVar is the environment variable that lists the locks held by ancestor `peer lock`
// processes. It omits the innermost lock, which is in PEER_LOCK_NAME and PEER_LOCK_FENCE. Its
// entries are NAME=FENCE with a query-escaped NAME, outermost first.
const enclosingLocksVar = "PEER_LOCK_OUTER"

// maxEnclosing bounds the entries of enclosingLocksVar. The list would otherwise grow without limit
// if each run of a job starts the next run through `peer lock`.
const maxEnclosing = 32

// enclosing returns the locks of all ancestor processes, in the format of enclosingLocksVar.
func (l List) enclosing() []string {
	locks := strings.Fields(l.Get(enclosingLocksVar))
	if name := l.Get("PEER_LOCK_NAME"); name != "" {
		locks = append(locks, url.QueryEscape(name)+"="+url.QueryEscape(l.Get("PEER_LOCK_FENCE")))
	}
	return locks[max(len(locks)-maxEnclosing, 0):]
}

// EnclosingFences returns the fencing tokens with which ancestor processes acquired the named lock.
// The lock may have been released since.
func (l List) EnclosingFences(name string) (fences []int64) {
	for _, lock := range l.enclosing() {
		text, same := strings.CutPrefix(lock, url.QueryEscape(name)+"=")
		if fence, err := strconv.ParseInt(text, 10, 64); same && err == nil {
			fences = append(fences, fence)
		}
	}
	return fences
}
