package redisadmin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/peerhq/peer/cmd/peer/internal/exit"
)

func TestReconcileLooksAgainAfterAFailureThatMayPass(t *testing.T) {
	errReset := errors.New("connection reset by peer")
	silent := plan{err: exit.WithCode(exit.Unavailable, errReset)}
	change := plan{changes: []plannedChange{{target: node{endpoint: endpoint{addr: "10.0.0.1:6379"}}}}}
	handover := plan{changes: []plannedChange{{apply: func(context.Context, *admin) ([]string, error) { return nil, errReset }}}}
	for name, c := range map[string]struct {
		plans []plan // all of them must be used, and no more
		want  error
	}{
		"one survey fails":      {[]plan{silent, {}}, nil},
		"one change fails":      {[]plan{change, {}}, nil},
		"every survey fails":    {[]plan{silent, silent, silent}, errReset},
		"every change fails":    {[]plan{change, change, change}, errReset},
		"a handover fails":      {[]plan{handover}, errReset},
		"the plan is a refusal": {[]plan{{err: refusef("%w", errReset)}}, errReset},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dial := func(context.Context, string, string) (net.Conn, error) { return nil, errReset }
				a := &admin{cfg: Config{Dial: dial}, opt: &redis.UniversalOptions{}}
				used := 0
				_, err := a.reconcile(t.Context(), func([]Change) plan {
					used++
					return c.plans[min(used, len(c.plans))-1]
				})
				if !errors.Is(err, c.want) || used != len(c.plans) {
					t.Errorf("reconcile = %v after %d plans, want %v after %d", err, used, c.want, len(c.plans))
				}
			})
		})
	}
}

// Like a real plan, the one in this test sees the setting in force, and cannot tell whether it was saved.
func TestReconcileSucceedsOnlyIfTheChangeIsSaved(t *testing.T) {
	const (
		save   = "SENTINEL FLUSHCONFIG"
		change = "SENTINEL SET main quorum 2"
	)
	for name, tt := range map[string]struct {
		isInForce    bool
		workingSaves int
		want         []string
		wantStatus   int
	}{
		"every save works":             {false, 3, []string{save, change, save, save}, exit.OK},
		"no save works":                {false, 0, []string{save, save, save}, exit.Refused},
		"the disk fills meanwhile":     {false, 1, []string{save, change, save}, exit.Refused},
		"an earlier run has not saved": {true, 0, []string{save, save, save}, exit.Refused},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sent []string
				network := fakeNetwork{reply: func(_ string, args []string) string {
					line := strings.Join(args, " ")
					sent = append(sent, line)
					if line == change {
						tt.isInForce = true
						return replyOK
					}
					tt.workingSaves--
					if tt.workingSaves < 0 {
						return "-ERR Failed to save config file. Check server logs.\r\n"
					}
					return replyOK
				}}
				sentinel := node{addr: "10.0.0.1:26379", isSentinel: true}
				_, err := network.admin().reconcile(t.Context(), func([]Change) plan {
					p := plan{mustSave: []node{sentinel}}
					if !tt.isInForce {
						p.change(sentinel, "lower the quorum", command{"SENTINEL", "SET", "main", "quorum", 2})
					}
					return p
				})
				if statusOf(err) != tt.wantStatus || !slices.Equal(sent, tt.want) {
					t.Errorf("reconcile = %v after %q, want status %d after %q", err, sent, tt.wantStatus, tt.want)
				}
			})
		})
	}
}

// This Sentinel replies OK to every save.
func TestSaveOfSentinel6IsJudgedByItsFile(t *testing.T) {
	for name, tt := range map[string]struct {
		version           string
		isLocal, replaces bool
		wantStatus        int
		want              string
	}{
		"it replaces its file":  {"6.2.6", true, true, exit.OK, "<nil> []"},
		"it leaves its file":    {"6.2.6", true, false, exit.Refused, "cannot save its settings (it has not rewritten"},
		"it is on another host": {"6.2.6", false, false, exit.OK, "does not report whether it has saved"},
		"Redis 7 is believed":   {"7.0.15", true, false, exit.OK, "<nil> []"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "sentinel.conf")
			replace := func() {
				if err := errors.Join(os.WriteFile(file+".new", nil, 0o600), os.Rename(file+".new", file)); err != nil {
					t.Error(err)
				}
			}
			replace()
			synctest.Test(t, func(t *testing.T) {
				network := fakeNetwork{reply: func(string, []string) string {
					if tt.replaces {
						replace()
					}
					return replyOK
				}}
				sentinel := node{
					addr: "10.0.0.1:26379", isSentinel: true, isLocal: tt.isLocal,
					info: map[string]string{"redis_version": tt.version, "config_file": file},
				}
				result, err := network.admin().reconcile(t.Context(), func([]Change) plan { return plan{mustSave: []node{sentinel}} })
				if got := fmt.Sprint(err, result.Warnings); statusOf(err) != tt.wantStatus || !strings.Contains(got, tt.want) {
					t.Errorf("the error and the warnings are %s (status %d), want %q and status %d", got, statusOf(err), tt.want, tt.wantStatus)
				}
			})
		})
	}
}
