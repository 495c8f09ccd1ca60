package config

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Value is the effective value of one setting, formatted for display.
type Value struct {
	Path string
	Text string // the value without secrets
	From string // where it was set: flags, variables, FILE:LINE:COLUMN or "default"
}

// Values returns every setting of the struct c, in the order of [Settings]. A list of structs,
// such as services, is shown by the names of its entries.
func Values(c any, origins Origins) []Value {
	var out []Value
	for _, s := range Settings {
		v := valueOf(reflect.ValueOf(c), s.Path)
		if isStructSlice(v) {
			for i := range v.Len() {
				path := fmt.Sprintf("%s[%d]", s.Path, i)
				out = append(out, Value{path, v.Index(i).FieldByName("Name").String(), origins.of(path).String()})
			}
			continue
		}
		var shown []string
		var from []Origin
		for path, text := range formatEntries(s.Path, v) {
			if key, isMapEntry := strings.CutPrefix(path, s.Path+"."); isMapEntry {
				text = key + "=" + text
			}
			shown = append(shown, s.redacted(text, reflect.ValueOf(c)))
			from = append(from, cmp.Or(origins[path], origins[s.Path]))
		}
		if v.Kind() == reflect.Map {
			for path, at := range origins { // an entry that was removed at run time still has an origin
				if strings.HasPrefix(path, s.Path+".") {
					from = append(from, at)
				}
			}
			slices.Sort(shown)
		}
		if len(from) == 0 {
			from = []Origin{origins[s.Path]}
			if v.Kind() != reflect.Slice && v.Kind() != reflect.Map {
				shown = []string{formatValue(v)}
			}
		}
		slices.SortFunc(from, Origin.compare)
		var originTexts []string
		for _, o := range slices.Compact(from) {
			originTexts = append(originTexts, o.String())
		}
		out = append(out, Value{s.Path, strings.Join(shown, " "), strings.Join(originTexts, " ")})
	}
	return out
}

// NamedFiles returns the values of all *_file settings that are set in the struct c.
func NamedFiles(c any) []string {
	var out []string
	for path, v := range fields(reflect.ValueOf(c)) {
		if strings.HasSuffix(path, "_file") && !v.IsZero() {
			out = append(out, v.String())
		}
	}
	return out
}

const sampleHead = `# peer.yaml: the settings of ` + "`peer agent`" + `. All are optional; the values in comments are
# examples or defaults. The files in conf.d beside this one are read after it.
# A flag or a variable (PEER_HTTP_ADDR for http.addr) takes precedence.
# ` + "`peer config validate`" + ` checks the files, ` + "`peer config show`" + ` prints the result.
`

// Sample returns a peer.yaml in which every setting is commented out, with its help text.
func Sample() string {
	var b strings.Builder
	b.WriteString(sampleHead)
	var prevGroups []string // the groups in the previous setting's path, such as http and tls
	for _, s := range Settings {
		groups := strings.Split(s.Path, ".")
		name := groups[len(groups)-1]
		groups = groups[:len(groups)-1]
		commonDepth := 0
		for commonDepth < min(len(prevGroups), len(groups)) && prevGroups[commonDepth] == groups[commonDepth] {
			commonDepth++
		}
		isFirst := b.Len() == len(sampleHead)
		startsSection := commonDepth == 0 && (len(groups) > 0 || len(prevGroups) > 0 || isFirst)
		if startsSection {
			b.WriteByte('\n')
		}
		for i := commonDepth; i < len(groups); i++ {
			fmt.Fprintf(&b, "# %s%s:\n", strings.Repeat("  ", i), groups[i])
		}
		prevGroups = groups
		example := s.Example
		if example == "" {
			example = s.Default
			if strings.HasSuffix(example, ":") {
				example = `"` + example + `"`
			}
		}
		firstLine, otherLines, _ := strings.Cut(example, "\n")
		line := strings.TrimRight(fmt.Sprintf("%s%s: %s", strings.Repeat("  ", len(groups)), name, firstLine), " ")
		fmt.Fprintf(&b, "# %-34s # %s\n", line, strings.ReplaceAll(s.Usage(), "`", ""))
		if otherLines != "" {
			b.WriteString("# " + strings.ReplaceAll(otherLines, "\n", "\n# ") + "\n")
		}
	}
	return b.String()
}
