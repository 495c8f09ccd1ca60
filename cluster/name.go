package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/peerhq/peer/cluster/internal/core"
	"github.com/peerhq/peer/cluster/internal/text"
)

// Limits for the names, labels and tags of peers.
const (
	maxNameBytes     = 128 // with "#" and an instance it is far below memberlist's limit
	maxLabelBytes    = 255 // memberlist's: one length byte
	maxTags          = 64
	maxTagKeyBytes   = 64
	maxTagValueBytes = 256
)

// validateName returns an error for every rule that s breaks as the name of a peer. '#'
// is not allowed, because the gossip name of an instance is NAME#INSTANCE.
func validateName(s string) error {
	if s == "" {
		return errors.New("name is empty: set one, such as the host's name")
	}
	var errs []error
	if len(s) > maxNameBytes {
		errs = append(errs, fmt.Errorf("name %s has %d bytes: shorten it to %d", text.Quote(s), len(s), maxNameBytes))
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return !isNameRune(r) }); i >= 0 {
		r, _ := utf8.DecodeRuneInString(s[i:])
		errs = append(errs, fmt.Errorf("name %s has the character %q: use letters, digits, '-', '_' and '.'", text.Quote(s), r))
	}
	if r, _ := utf8.DecodeRuneInString(s); isNameRune(r) && !text.IsAlphanumeric(r) {
		errs = append(errs, fmt.Errorf("name %s starts with %q: start it with a letter or a digit", text.Quote(s), r))
	}
	return errors.Join(errs...)
}

// validateLabel returns an error for every rule that s breaks as the label of a cluster.
// It must not be empty, because labels separate clusters that can reach each other.
func validateLabel(s string) error {
	if s == "" {
		return errors.New("cluster label is empty: set one, the same on every peer of the cluster")
	}
	var errs []error
	if len(s) > maxLabelBytes {
		errs = append(errs, fmt.Errorf("cluster label %s has %d bytes: shorten it to %d", text.Quote(s), len(s), maxLabelBytes))
	}
	if text.Unprintable(s) >= 0 {
		errs = append(errs, fmt.Errorf("cluster label %s has %s that cannot be printed: remove it", text.Quote(s), text.NameUnprintable(s)))
	}
	if strings.TrimSpace(s) != s {
		errs = append(errs, fmt.Errorf("cluster label %s has white space around it: remove it", text.Quote(s)))
	}
	return errors.Join(errs...)
}

// validateTags returns an error for every rule that tags break, which names the worst
// offender.
func validateTags(tags map[string]string) error {
	var errs []error
	if len(tags) > maxTags {
		errs = append(errs, fmt.Errorf("%d tags, but the limit is %d: remove %d", len(tags), maxTags, len(tags)-maxTags))
	}

	var badKey, longValue, badValue []string
	for _, k := range slices.Sorted(maps.Keys(tags)) {
		v := tags[k]
		if !isTagKey(k) {
			badKey = append(badKey, k)
		}
		if len(v) > maxTagValueBytes {
			longValue = append(longValue, k)
		}
		if text.Unprintable(v) >= 0 {
			badValue = append(badValue, k)
		}
	}
	if len(badKey) > 0 {
		worst := slices.MaxFunc(badKey, func(a, b string) int { return cmp.Compare(len(a), len(b)) })
		errs = append(errs, fieldError{worst, fmt.Errorf("tag %s: a key is 1 to %d letters, digits, '-', '_' and '.'%s",
			text.Quote(worst), maxTagKeyBytes, andOthers(badKey))})
	}
	if len(longValue) > 0 {
		worst := slices.MaxFunc(longValue, func(a, b string) int { return cmp.Compare(len(tags[a]), len(tags[b])) })
		errs = append(errs, fieldError{worst, fmt.Errorf("tag %s: its value has %d bytes, shorten it to %d%s",
			text.Quote(worst), len(tags[worst]), maxTagValueBytes, andOthers(longValue))})
	}
	if len(badValue) > 0 {
		worst := badValue[0]
		errs = append(errs, fieldError{worst, fmt.Errorf("tag %s: its value has %s that cannot be printed, remove it%s",
			text.Quote(worst), text.NameUnprintable(tags[worst]), andOthers(badValue))})
	}
	return errors.Join(errs...)
}

func isNameRune(r rune) bool { return text.IsAlphanumeric(r) || r == '-' || r == '_' || r == '.' }

func isTagKey(s string) bool {
	return s != "" && len(s) <= maxTagKeyBytes && !strings.ContainsFunc(s, func(r rune) bool { return !isNameRune(r) })
}

// andOthers returns how many names there are besides the one in the error.
func andOthers(names []string) string {
	switch n := len(names) - 1; n {
	case 0:
		return ""
	case 1:
		return " (1 other tag has the same problem)"
	default:
		return fmt.Sprintf(" (%d other tags have the same problem)", n)
	}
}

// nodeName is a member's name in memberlist's table.
func nodeName(name string, i Instance) string { return name + "#" + i.String() }

func parseNodeName(s string) (string, Instance, error) {
	name, inst, ok := strings.Cut(s, "#")
	if !ok {
		return "", 0, fmt.Errorf("%w: node name %q has no instance", core.ErrWire, text.Safe(s))
	}
	if err := validateName(name); err != nil {
		return "", 0, fmt.Errorf("%w: node name %q", core.ErrWire, text.Safe(s))
	}
	i, err := parseInstance(inst)
	if err != nil || i.String() != inst { // memberlist would treat another spelling as another node
		return "", 0, fmt.Errorf("%w: node name %q", core.ErrWire, text.Safe(s))
	}
	return name, i, nil
}
