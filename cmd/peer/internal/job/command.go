package job

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/peerhq/peer/agent/api"
)

// commandOf describes the arguments with which a user starts a job on a host with these names.
func commandOf(args []string, uid int, hostNames ...string) api.JobCommand {
	words := wordsOf(strings.Join(args, " "))
	withoutHost := slices.Clone(words)
	for _, name := range hostNames {
		withoutHost = without(withoutHost, wordsOf(name))
		short, _, _ := strings.Cut(name, ".")
		withoutHost = without(withoutHost, wordsOf(short))
	}
	// A host's name can also be an ordinary word of the command, so the digest that keeps it counts too.
	return api.JobCommand{UID: uid, Exact: digest(args), Loose: slices.Compact([]string{digest(words), digest(withoutHost)})}
}

// asLine returns c as the command of a line of `peer cron`.
func asLine(c api.JobCommand) api.JobCommand {
	return api.JobCommand{UID: c.UID, Exact: c.Exact, Line: c.Loose}
}

// areUnlike reports whether both sides have digests, and none in common.
func areUnlike(ours, theirs []string) bool {
	return len(ours) > 0 && len(theirs) > 0 && !slices.ContainsFunc(theirs, func(digest string) bool { return slices.Contains(ours, digest) })
}

// wordsOf returns the runs of letters in text. Digits are left out, because they are often a date or a host's number.
func wordsOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
}

// without returns words without any occurrence of phrase.
func without(words, phrase []string) (kept []string) {
	for len(words) > 0 {
		if len(phrase) > 0 && len(words) >= len(phrase) && slices.Equal(words[:len(phrase)], phrase) {
			words = words[len(phrase):]
			continue
		}
		kept = append(kept, words[0])
		words = words[1:]
	}
	return kept
}

func digest(words []string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", words))
	return fmt.Sprintf("%x", sum[:3])
}

// otherCommand says who has made run if that was another job with this name, and otherwise returns "". Across hosts,
// the users may differ, and so may the digits and the host's name in the arguments.
func (s *start) otherCommand(run api.JobRun) string {
	theirs := run.Command
	switch {
	case run.ByHand || theirs.Exact == "":
		return ""
	case run.Node == s.node && theirs.UID != s.command.UID:
		return fmt.Sprintf("another user (uid %d) on this host", theirs.UID)
	case run.Node == s.node && theirs.Exact != s.command.Exact:
		return "another command on this host"
	case theirs.Exact == s.command.Exact:
	case areUnlike(s.command.Loose, theirs.Loose), areUnlike(s.command.Line, theirs.Line):
		return "another command on " + run.Node
	}
	return ""
}
