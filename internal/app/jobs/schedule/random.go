package schedule

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// randomRange matches cronie's FIRST~LAST, from which each host picks one value. Either end may be missing.
var randomRange = regexp.MustCompile(`([[:alnum:]]*)~([[:alnum:]]*)`)

// fieldUnits has the longest time between two consecutive values of each field.
var fieldUnits = [len(cronFields)]time.Duration{time.Minute, time.Hour, 24 * time.Hour, 31 * 24 * time.Hour, 24 * time.Hour}

// cutRandomRanges returns the expression with the first value of each random range, and how much later a host may start
// the job. So all hosts share one scheduled time, whichever value they have picked.
func cutRandomRanges(expression string) (earliest string, spread time.Duration) {
	words := strings.Fields(expression)
	if len(words) != len(cronFields) {
		return expression, 0
	}
	for i, field := range cronFields {
		width := 0
		words[i] = randomRange.ReplaceAllStringFunc(words[i], func(item string) string {
			from, to, _ := strings.Cut(item, "~")
			from = cmp.Or(from, strconv.Itoa(field.low))
			to = cmp.Or(to, strconv.Itoa(field.high))
			width = max(width, min(field.value(to), field.high)-field.value(from))
			return from
		})
		spread += time.Duration(width) * fieldUnits[i]
	}
	return strings.Join(words, " "), spread
}
