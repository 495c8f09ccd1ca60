package backend

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// The README lists every error code under the action that the client actually takes.
func TestReadmeMatchesHowEachRedisErrorReplyIsHandled(t *testing.T) {
	page, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]Action{}
	for action, words := range map[Action]string{
		LoadScript: "sends the script", Redirect: "asks the node", Reconnect: "resolves the name", Retry: "retries", NeedsOperator: "fails a new request", Final: "final",
	} {
		row := regexp.MustCompile(`(?m)^\|(.*)\| ` + words).Find(page)
		for _, m := range regexp.MustCompile("`(.*?)`").FindAllSubmatch(row, -1) {
			listed[string(m[1])] = action
		}
	}
	for _, r := range replyRules {
		prefix := strings.TrimSpace(r.prefix)
		action, ok := listed[prefix]
		isCode := !strings.Contains(prefix, " ")
		wrongAction := ok && action != r.action
		missing := !ok && isCode
		if wrongAction || missing {
			t.Errorf("reply %s has action %d in the code, but the README differs (listed = %v, action %d)", prefix, r.action, ok, action)
		}
		delete(listed, prefix)
	}
	if len(listed) > 0 {
		t.Errorf("the README lists replies that the code does not handle: %v", listed)
	}
}
