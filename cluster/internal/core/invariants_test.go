package core

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

// No component of Core assigns to another component's fields or takes their address. Components
// refer to each other by Core's field names, so such a write looks like x.table.hash = ….
func TestComponentsWriteOnlyTheirOwnFields(t *testing.T) {
	parts := map[string]bool{}
	for field := range reflect.TypeFor[Core]().Fields() {
		parts[field.Name] = !field.Anonymous
	}
	files, _ := filepath.Glob("*.go")
	set := token.NewFileSet()
	check := func(target ast.Expr) {
		if index, ok := target.(*ast.IndexExpr); ok {
			target = index.X
		}
		field, ok := target.(*ast.SelectorExpr)
		if !ok {
			return
		}
		if part, ok := field.X.(*ast.SelectorExpr); ok && parts[part.Sel.Name] {
			t.Errorf("%s writes %s.%s, a field of another component; add a method to that component instead", set.Position(target.Pos()), part.Sel.Name, field.Sel.Name)
		}
	}
	for _, name := range files {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(set, name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			switch node := node.(type) {
			case *ast.AssignStmt:
				for _, target := range node.Lhs {
					check(target)
				}
			case *ast.IncDecStmt:
				check(node.X)
			case *ast.UnaryExpr:
				if node.Op == token.AND {
					check(node.X)
				}
			}
		}
	}
}

func TestTimingConstantsAreConsistent(t *testing.T) {
	for _, c := range []struct {
		less, more time.Duration
		why        string
	}{
		{2 * BeatEvery, silentAfter, "one late beat causes no accusation"},
		{BeatEvery, redialAfter, "a healthy stream is not dialled again"},
		{redialAfter, silentAfter, "a stalled stream is replaced before its member is accused"},
		{silentAfter + TickEvery, 2 * time.Second, "a silent host leaves rotation within two seconds"},
		{silentAfter, streamOpensWithin, "a first stream has longer than one that broke"},
		{echoDelayedAfter, streamBrokenAfter, "a delayed beat counts as loss before its stream counts as broken"},
		{crashObjectionWait, silenceObjectionWait, "a refusal decides sooner than silence"},
		{TickEvery, silenceObjectionWait, "partners get a tick to notice silence themselves"},
		{silenceObjectionWait, degradedObjectionWait, "a peer in doubt waits longer"},
		{degradedObjectionWait, voteTTL, "votes outlast the longest wait for them"},
		{2 * renewAccusationEvery, voteTTL, "one renewal may be lost"},
		{voteRequestRetryEvery + verdictConfirmWait, voteTTL, "answers arrive before the last ones expire"},
		{silentAfter + silenceObjectionWait, stallWindow, "an accusation after a stall is put down to it"},
		{refuteWait, suspectTimeout, "SWIM's verdict is faster than the timeout"},
		{suspectTimeout, dampedSuspectTimeout, "a damped member fails later than others"},
		{silentAfter + silenceObjectionWait, massOutageWindow, "all verdicts of a partition count as one event"},
		{partitionWindow, minDamping, "a flapping link does not outlast the first damping"},
		{minDamping, maxDamping, "damping can double"},
		{rebroadcastEvery, minSyncInterval, "news gets a batch before tables are exchanged"},
		{minSyncInterval, maxSyncInterval, "the interval of exchanges can double"},
		{udpBlockedAfter, fallbackSyncEvery, "blind exchanges are rarer than the wait for the first"},
		{maxSyncInterval, replacedRetention, "a replaced instance outlasts the tables that have it alive"},
		{4 * maxSyncInterval, maxMetadataWait, "a newcomer asks both the owner and others before it gives up"},
		{minReconnectWait, maxReconnectWait, "the interval of dials can double"},
		{maxReconnectWait, forgottenReconnectWait, "forgotten members are dialled less often"},
	} {
		if c.less >= c.more {
			t.Errorf("%v is not less than %v, but must be so that %s", c.less, c.more, c.why)
		}
	}
}
