package output

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

// A Table collects rows of cells and prints them in aligned columns. A style applies to a whole row,
// because escape codes within cells would break the alignment.
type Table struct {
	head []string
	rows []row
}

type row struct {
	style string
	cells []string
}

// SetHeader sets the names of the columns.
func (t *Table) SetHeader(cells ...string) { t.head = cells }

// Add adds a row with a style such as Plain or Warn. It sanitizes the cells in place.
func (t *Table) Add(style string, cells ...string) {
	for i, c := range cells {
		cells[i] = Cell(c)
	}
	t.rows = append(t.rows, row{style, cells})
}

// maxShown bounds how many items of a long list are printed.
const maxShown = 10

// AddTruncated adds one row for each element of lines, with label in the first column. Unless wide
// is set, it adds only the first maxShown lines, and a row that counts the rest.
func (t *Table) AddTruncated(style, label string, lines []string, wide bool) {
	for i, line := range lines {
		if i == maxShown && !wide {
			t.Add(style, label, fmt.Sprintf("and %d more; -o wide lists all", len(lines)-i))
			return
		}
		t.Add(style, label, line)
	}
}

// JoinTruncated joins the first maxShown names with commas, and appends the number of omitted names.
func JoinTruncated(names []string) string {
	if more := len(names) - maxShown; more > 0 {
		return fmt.Sprintf("%s and %d more; -o json lists all", strings.Join(names[:maxShown], ", "), more)
	}
	return strings.Join(names, ", ")
}

// Write prints the table. Without rows it prints nothing.
func (t *Table) Write(w io.Writer, colour bool) error {
	for _, l := range t.Lines() {
		if _, err := fmt.Fprintln(w, l.Render(colour)); err != nil {
			return err
		}
	}
	return nil
}

// Line is one line of output, without control characters.
type Line struct{ Style, Text string }

// Render returns the text, with its style if colour is set.
func (l Line) Render(colour bool) string {
	if colour && l.Style != Plain {
		return l.Style + l.Text + styleEnd
	}
	return l.Text
}

// Lines returns the header and the rows with aligned columns, or nothing if there are no
// rows.
func (t *Table) Lines() []Line {
	if len(t.rows) == 0 {
		return nil
	}
	var b strings.Builder
	tw := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	out := make([]Line, 0, len(t.rows)+1)
	if t.head != nil {
		fmt.Fprintln(tw, strings.Join(t.head, "\t"))
		out = append(out, Line{Style: Strong})
	}
	for _, r := range t.rows {
		fmt.Fprintln(tw, strings.Join(r.cells, "\t"))
		out = append(out, Line{Style: r.style})
	}
	_ = tw.Flush() // writing to a Builder cannot fail
	i := 0
	for text := range strings.Lines(b.String()) {
		out[i].Text = strings.TrimRight(text, " \n")
		i++
	}
	return out
}

// FormatDuration formats a duration with at most two units: 3d4h, 5m12s, 820ms.
func FormatDuration(d time.Duration) string {
	neg := ""
	if d < 0 {
		neg = "-"
		d = -d
	}
	switch {
	case d < time.Second:
		return neg + d.Round(time.Millisecond).String()
	case d < 10*time.Second:
		return fmt.Sprintf("%s%.1fs", neg, d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%s%ds", neg, d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%s%dm%ds", neg, d/time.Minute, d%time.Minute/time.Second)
	case d < 24*time.Hour:
		return fmt.Sprintf("%s%dh%dm", neg, d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%s%dd%dh", neg, d/(24*time.Hour), d%(24*time.Hour)/time.Hour)
}

// FormatMillis is like FormatDuration, for a number of milliseconds.
func FormatMillis(ms int64) string { return FormatDuration(time.Duration(ms) * time.Millisecond) }

// FormatRTT formats a round trip time given in milliseconds. A nil time was not measured, and prints as "-".
func FormatRTT(ms *float64) string {
	switch {
	case ms == nil:
		return "-"
	case *ms < 1:
		return fmt.Sprintf("%.2fms", *ms)
	case *ms < 100:
		return fmt.Sprintf("%.1fms", *ms)
	}
	return FormatDuration(time.Duration(*ms * float64(time.Millisecond)))
}
