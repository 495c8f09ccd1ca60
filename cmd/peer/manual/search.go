package manual

import (
	"regexp"
	"slices"
	"strings"
)

// A Section is the part of a page from one heading to the next.
type Section struct {
	Topic, Heading string
	text           string // includes the heading
}

// Search returns the sections that mention phrase: first in a page's title, then in a heading, and
// then in the text. Each group is in the order of Topics. It ignores case and line breaks.
func Search(phrase string) []Section {
	pattern := searchPattern(normalize(phrase))
	if pattern == nil {
		return nil
	}
	var inTitle, inHeading, inText []Section
	for _, topic := range Topics {
		for i, section := range sectionsOf(topic) {
			headingMatches := pattern.MatchString(normalize("# " + section.Heading))
			switch {
			case headingMatches && i == 0:
				inTitle = append(inTitle, section)
			case headingMatches:
				inHeading = append(inHeading, section)
			case pattern.MatchString(normalize(section.text)):
				inText = append(inText, section)
			}
		}
	}
	return slices.Concat(inTitle, inHeading, inText)
}

// searchPattern matches phrase at the start of a word. It also matches whole words that differ from
// phrase only in spaces and hyphens, so that "healthcheck" finds "health checks". It returns nil if
// there is nothing to search for.
func searchPattern(phrase string) *regexp.Regexp {
	var letters []string
	for _, r := range phrase {
		if r != ' ' && r != '-' {
			letters = append(letters, regexp.QuoteMeta(string(r)))
		}
	}
	if len(letters) == 0 {
		return nil
	}
	pattern, _ := regexp.Compile(`[^a-z0-9](?:` + regexp.QuoteMeta(phrase) + `|` + strings.Join(letters, `[ -]?`) + `s?\b)`)
	return pattern
}

// Warning returns the meaning of a warning's code, or "" if there is no such code.
func Warning(code string) string {
	page, _ := Page("warnings")
	_, entry, _ := strings.Cut(page, "\n- `"+code+"`: ")
	meaning, _, _ := strings.Cut(entry, "\n")
	return meaning
}

func normalize(text string) string {
	return strings.Join(strings.Fields(strings.ToLower(text)), " ")
}

// sectionsOf splits a page at its subheadings. After the title, a single # begins a comment in code.
func sectionsOf(topic string) []Section {
	page, _ := Page(topic)
	var sections []Section
	for text := range strings.SplitSeq(page, "\n##") {
		text = "# " + strings.TrimLeft(text, "# ")
		sections = append(sections, Section{Topic: topic, Heading: Title(text), text: text})
	}
	return sections
}
