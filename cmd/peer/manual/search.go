package manual

import (
	"regexp"
	"strings"
)

// A Section is the part of a page from one heading to the next.
type Section struct {
	Topic, Heading string
	text           string // includes the heading
}

// Search returns the sections in which phrase appears at the start of a word, in the order of
// Topics. It ignores case and line breaks.
func Search(phrase string) []Section {
	phrase = normalize(phrase)
	pattern, err := regexp.Compile(`[^a-z0-9]` + regexp.QuoteMeta(phrase))
	if err != nil || phrase == "" {
		return nil
	}
	var found []Section
	for _, topic := range Topics {
		for _, section := range sectionsOf(topic) {
			if pattern.MatchString(normalize(section.text)) {
				found = append(found, section)
			}
		}
	}
	return found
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
