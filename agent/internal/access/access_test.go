package access

import "testing"

func TestRootInAContainerIsAnOperatorOnlyThroughTheGroup(t *testing.T) {
	const operators, users = 61001, 61002
	groups := Policy{OperatorGroup: new(operators), UserGroup: new(users)}
	for name, tt := range map[string]struct {
		policy Policy
		caller Caller
		want   Level
	}{
		"root":                       {groups, Caller{HasUID: true}, Operate},
		"container's root":           {Policy{}, Caller{HasUID: true, ContainerRoot: true}, Use},
		"outside the user group":     {groups, Caller{HasUID: true, ContainerRoot: true}, Use},
		"in the operator group":      {groups, Caller{HasUID: true, ContainerRoot: true, Groups: []int{operators}}, Operate},
		"an ordinary user":           {groups, Caller{HasUID: true, UID: 61003}, Read},
		"everybody is an operator":   {Policy{Open: true}, Caller{HasUID: true, ContainerRoot: true}, Operate},
		"unidentified caller on TCP": {groups, Caller{}, Read},
	} {
		if got := tt.policy.LevelOf(tt.caller); got != tt.want {
			t.Errorf("%s: LevelOf = %v, want %v", name, got, tt.want)
		}
	}
}
