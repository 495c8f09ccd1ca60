package schedule

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	cron "github.com/netresearch/go-cron"
)

// searchYears is the longest gap of any expression: that between two leap days on the same weekday.
const searchYears = 40

// A cronField describes one of the five fields of an expression.
type cronField struct {
	low, high int
	names     []string // of low, low+1 and so on
}

var cronFields = [5]cronField{
	{0, 59, nil},
	{0, 23, nil},
	{1, 31, nil},
	{1, 12, strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")},
	{0, 7, strings.Fields("sun mon tue wed thu fri sat")},
}

// parseCron parses an expression without a time zone. The result works on times in UTC.
//
// Debian's cron decides what an expression means. If it would refuse the expression, or never run it
// because of a backward range, another scheduler must be starting the job. The library's wider
// syntax then applies, which has 5/10, ? and 22-2. The library also reads @daily and the like.
func parseCron(text string) (*cron.SpecSchedule, error) {
	if text == "@reboot" {
		return &cron.SpecSchedule{}, nil
	}
	text, _ = cutRandomRanges(text)
	debian, ok := parseDebian(text)
	if !ok {
		return parseExtended(text)
	}
	hasEmptyField := slices.Contains([]uint64{debian.Minute, debian.Hour, debian.Dom, debian.Month, debian.Dow}, 0)
	if hasEmptyField && nextMatch(debian, time.Unix(0, 0).UTC()).IsZero() {
		if extended, err := parseExtended(text); err == nil {
			return extended, nil
		}
	}
	return debian, nil
}

func parseExtended(text string) (*cron.SpecSchedule, error) {
	const crontab = cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.DowOrDom
	parsed, err := cron.MustNewParser(crontab).Parse(text)
	if err != nil {
		return nil, err
	}
	times, ok := parsed.(*cron.SpecSchedule)
	if !ok {
		return nil, errors.New("cron has no such schedule")
	}
	times.Location = time.UTC
	return times, nil
}

// parseDebian parses five fields, and reports whether Debian's cron accepts them.
func parseDebian(text string) (*cron.SpecSchedule, bool) {
	words := strings.Fields(text)
	if len(words) != len(cronFields) {
		return nil, false
	}
	var sets [len(cronFields)]uint64
	for i, field := range cronFields {
		set, ok := field.parse(words[i])
		if !ok {
			return nil, false
		}
		sets[i] = set
	}
	return &cron.SpecSchedule{
		Second: 1, Minute: sets[0], Hour: sets[1], Dom: sets[2], Month: sets[3], Dow: cron.NormalizeDOW(sets[4]),
		DowOrDom: words[2][0] != '*' && words[4][0] != '*', // cron looks only at the first character
		Location: time.UTC, MaxSearchYears: searchYears,
	}, true
}

// cronItem captures the parts of FIRST-LAST/STEP, each with its separator, and the text after them.
var cronItem = regexp.MustCompile(`^(?:\*|([[:alnum:]]+)(-[[:alnum:]]*)?)(/[[:alnum:]]*)?(.*)`)

// parse returns the values that a list selects, as a bit set.
func (f cronField) parse(list string) (set uint64, ok bool) {
	for item := range strings.SplitSeq(list, ",") {
		m := cronItem.FindStringSubmatch(item)
		if m == nil {
			return 0, false
		}
		from := m[1]
		to := m[2]
		by := m[3]
		rest := m[4]
		first := f.low
		last := f.high
		step := 1
		switch {
		case to != "":
			first = f.value(from)
			last = f.value(to[1:])
		case from != "" && by != "":
			return 0, false
		case from != "":
			first = f.value(from)
			last = first
		}
		if by != "" {
			step, _ = strconv.Atoi(by[1:]) // 0 if it is not a number
		}
		if min(first, last) < f.low || max(first, last) > f.high || step < 1 {
			return 0, false
		}
		for v := first; v <= last; v += min(step, f.high+1) {
			set |= 1 << v
		}
		if rest != "" { // cron ignores the remainder of the field, so 5#2 is every Friday
			break
		}
	}
	return set, true
}

// value returns the value of a number or a name, or -1.
func (f cronField) value(word string) int {
	if i := slices.Index(f.names, strings.ToLower(word)); i >= 0 {
		return f.low + i
	}
	n, err := strconv.Atoi(word)
	if err != nil {
		return -1
	}
	return n
}

// nextMatch returns the first of times after t, or the zero time.
func nextMatch(times *cron.SpecSchedule, t time.Time) time.Time {
	if times.Minute == 0 || times.Hour == 0 { // the library would try every minute of searchYears
		return time.Time{}
	}
	return times.Next(t)
}
