//go:build linux

package main

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/plotutil"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// curve is one figure against the size of the cluster. Its samples are those of the row
// named id and the size, such as cpu@30.
type curve struct {
	id    string
	title string
	unit  unit
	scale float64 // from the unit of the samples to that of the title
	log   bool    // the axis of the figures is logarithmic
}

var curves = []curve{
	{"quarter", "seconds until a quarter that was\nkilled at once is out of all views", millis, 1e-3, true},
	{"cpu", "idle: milliseconds of CPU\na second and agent", perSecond, 1, false},
	{"bytes", "idle: bytes sent\na second and agent", bytesPer, 1, false},
}

// sized watches an idle cluster of job.Agents, and then kills a quarter of it.
func sized(l *lab) error {
	at := "@" + strconv.Itoa(l.job.Agents)
	agents, err := l.grow(l.job.Agents)
	if err != nil {
		return err
	}
	if err := l.idleFigures(agents, at); err != nil {
		return err
	}
	v := victims(agents, max(1, len(agents)/4))
	l.reached("quarter"+at, l.until(kill(v...), detectLimit, without(agents, v...), noneAlive(v...)), detectLimit)
	return nil
}

// joinCost is about the CPU time that a join takes from each member. Starts at a higher rate
// than the machine can serve starve all agents.
const joinCost = time.Millisecond

// grow is like whole, for any size.
func (l *lab) grow(n int) ([]*agent, error) {
	var agents []*agent
	for i, s := range specs(n) {
		a, err := l.start(s)
		if err != nil {
			return nil, err
		}
		agents = append(agents, a)
		if err := l.wait(time.Duration(i) * joinCost); err != nil {
			return nil, err
		}
	}
	return agents, l.settle(agents)
}

// measureSizes does the job of each size with each product, and returns how many failed.
func measureSizes(ctx context.Context, s settings, b binaries, dir string, t *table) int {
	failed := 0
	for _, n := range s.sizes {
		for _, p := range s.products {
			j := s.job
			j.Scenario, j.Product, j.Binary, j.Agents = "size", p, b.of(p), n
			j.Env = []string{"GOMAXPROCS=1"} // they share the cores
			j.Limit = 10*time.Minute + j.Idle
			j.Dir = filepath.Join(dir, fmt.Sprintf("size-%s-%d", p, n))
			if ctx.Err() == nil {
				failed += do(ctx, s, []job{j}, false, t)
			}
		}
	}
	return failed
}

// sizesOf returns the sizes for which t has figures.
func (t *table) sizesOf() (sizes []int) {
	for id := range t.of {
		if _, n, ok := strings.Cut(id, "@"); ok {
			if n, err := strconv.Atoi(n); err == nil && !slices.Contains(sizes, n) {
				sizes = append(sizes, n)
			}
		}
	}
	slices.Sort(sizes)
	return sizes
}

// sizeLines returns a table with a line for each size.
func (t *table) sizeLines() [][]string {
	head := []string{"agents"}
	for _, c := range curves {
		title := strings.ReplaceAll(c.title, "\n", " ")
		head = append(head, "ours, "+title, "serf")
	}
	lines := [][]string{head}
	for _, n := range t.sizesOf() {
		line := []string{strconv.Itoa(n)}
		for _, c := range curves {
			f := t.of[c.id+"@"+strconv.Itoa(n)]
			for _, product := range []string{"ours", "serf"} {
				median := "–"
				if len(f[product]) > 0 {
					median = orNever(c.unit, f[product].median())
				}
				line = append(line, median)
			}
		}
		lines = append(lines, line)
	}
	return lines
}

// points returns the figures of one product for c.
func (t *table) points(c curve, product string) (xy plotter.XYs) {
	for _, n := range t.sizesOf() {
		f := t.of[c.id+"@"+strconv.Itoa(n)][product]
		if len(f) > 0 && f.median() > 0 && !math.IsInf(f.median(), 1) {
			xy = append(xy, plotter.XY{X: float64(n), Y: f.median() * c.scale})
		}
	}
	return xy
}

// draw writes an SVG with a plot for each curve to file.
func (t *table) draw(file string, curves []curve) error {
	const width, height = 9.6 * vg.Inch, 3 * vg.Inch
	canvas := vgsvg.New(width, height)
	tiles := draw.Tiles{Rows: 1, Cols: len(curves), PadX: vg.Millimeter * 4, PadTop: vg.Millimeter * 2, PadLeft: vg.Millimeter * 2, PadRight: vg.Millimeter * 2, PadBottom: vg.Millimeter * 2}
	var row []*plot.Plot
	for _, c := range curves {
		p := plot.New()
		p.Title.Text, p.X.Label.Text = c.title, "agents"
		p.X.Scale, p.X.Tick.Marker = plot.LogScale{}, plot.ConstantTicks(sizeTicks(t.points(c, "ours")))
		var lines []any
		for _, product := range []string{"serf", "ours"} {
			if xy := t.points(c, product); len(xy) > 0 {
				if !c.log { // one legend is enough, and those have room
					lines = append(lines, map[string]string{"ours": "peer", "serf": "serf"}[product])
				}
				lines = append(lines, xy)
			}
		}
		if err := plotutil.AddLinePoints(p, lines...); err != nil {
			return fmt.Errorf("draw %s: %w", c.id, err)
		}
		if c.log {
			p.Y.Scale, p.Y.Tick.Marker = plot.LogScale{}, plot.LogTicks{Prec: -1}
			p.Y.Min, p.Y.Max = math.Pow(10, math.Floor(math.Log10(p.Y.Min))), math.Pow(10, math.Ceil(math.Log10(p.Y.Max)))
		} else {
			p.Y.Min, p.Y.Max = 0, 1.3*p.Y.Max // with room for the legend
			p.Legend.Top = true
		}
		row = append(row, p)
	}
	for i, c := range plot.Align([][]*plot.Plot{row}, tiles, draw.New(canvas))[0] {
		row[i].Draw(c)
	}
	f, err := os.Create(file)
	if err != nil {
		return fmt.Errorf("draw: %w", err)
	}
	defer f.Close()
	if _, err := canvas.WriteTo(f); err != nil {
		return fmt.Errorf("draw: %w", err)
	}
	return f.Close()
}

func sizeTicks(points plotter.XYs) (ticks []plot.Tick) {
	for _, p := range points {
		ticks = append(ticks, plot.Tick{Value: p.X, Label: strconv.Itoa(int(p.X))})
	}
	return ticks
}
