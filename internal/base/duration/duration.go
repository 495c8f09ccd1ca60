// Package duration parses the durations that users type, in flags, settings and queries alike.
package duration

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

var leadingDays = regexp.MustCompile(`^([-+]?)([\d.]{1,20})d`)

// Parse is time.ParseDuration with days of 24 hours, as in 7d or 1d12h.
func Parse(text string) (time.Duration, error) {
	// A duration may repeat a unit, so ParseDuration does the sum and reports an overflow.
	d, err := time.ParseDuration(leadingDays.ReplaceAllString(text, "${1}"+strings.Repeat("${2}h", 24)))
	if err != nil {
		return 0, fmt.Errorf("%.40q is not a duration such as 500ms, 10s, 2h or 7d", text)
	}
	return d, nil
}
