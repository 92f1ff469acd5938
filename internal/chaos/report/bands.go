package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file draws the faults on the timeline.

// place is the node or the client that a lane of faults belongs to.
type place struct {
	node   int // -1 for a client
	client string
}

func (f *Fault) place() place {
	if f.Node < 0 {
		return place{-1, f.Target}
	}
	return place{node: f.Node}
}

// where is the place in words.
func (f *Fault) where() string {
	if f.Node < 0 {
		return "client"
	}
	return place{node: f.Node}.String()
}

func (p place) String() string {
	switch {
	case p.node >= 0:
		return "node " + strconv.Itoa(p.node+1) // counted from 1, like the clients and REDLOCK_INDEX
	case p.client == "":
		return "a client"
	case strings.HasPrefix(p.client, "client"): // avoids "client client1"
		return p.client
	}
	return "client " + p.client
}

// places returns the places that get a lane, the nodes first.
func (d *drawing) places(at map[place][]int) []place {
	ps := make([]place, 0, len(at))
	for p := range at {
		ps = append(ps, p)
	}

	// A node without faults gets a lane too, since that it had none is worth seeing.
	for n := 0; n < d.run.Nodes && len(ps) < maxNodeLanes; n++ {
		if p := (place{node: n}); at[p] == nil {
			ps = append(ps, p)
		}
	}

	slices.SortFunc(ps, func(a, b place) int {
		return cmp.Or(cmp.Compare(uint(a.node), uint(b.node)), compareNatural(a.client, b.client)) // as a uint, a client's -1 sorts last
	})
	if len(ps) > maxNodeLanes {
		d.notef("Faults hit %s targets, of which %d are drawn.", number(len(ps)), maxNodeLanes)
		ps = ps[:maxNodeLanes]
	}
	return ps
}

// bands returns the indexes of the faults that are drawn, by place. If there are too many, it keeps the longest.
func (d *drawing) bands() map[place][]int {
	faults := d.run.Faults
	var shown []int
	for i := range faults {
		if f := &faults[i]; d.shows(f.From, max(f.From, f.To)) {
			shown = append(shown, i)
		}
	}

	if len(shown) > maxBands {
		d.notef("Thinned out: of %s faults the %d longest are drawn.", number(len(shown)), maxBands)
		slices.SortStableFunc(shown, func(a, b int) int {
			return cmp.Compare(faults[b].To-faults[b].From, faults[a].To-faults[a].From)
		})
		shown = shown[:maxBands]
	}

	slices.SortStableFunc(shown, func(a, b int) int { return cmp.Compare(faults[a].From, faults[b].From) })
	at := make(map[place][]int)
	for _, i := range shown {
		at[faults[i].place()] = append(at[faults[i].place()], i)
	}
	return at
}

// nodeLanes adds the lanes of the faults to g, from the height y down, and returns the height below them.
func (d *drawing) nodeLanes(g *group, y int) int {
	at := d.bands()
	for _, p := range d.places(at) {
		l := lane{Label: clean(p.String(), 22), Full: clean(p.String(), 200), Y: y}
		taken := rows{most: maxBandRows}
		last := make([]int, maxBandRows) // for each row, the index in Bars of its latest band

		// A label may stand behind its band, so a band is labelled only once the next one in its row is known.
		for _, i := range at[p] {
			f := &d.run.Faults[i]
			before := len(taken.ends)
			row := taken.put(f.From, max(f.From+1, f.To))
			if row < before {
				d.labelBand(&l.Bars[last[row]], f.From)
			}
			last[row] = len(l.Bars)
			l.Bars = append(l.Bars, d.band(i, y+row*rowHeight))
		}
		for row := range taken.ends {
			d.labelBand(&l.Bars[last[row]], d.to)
		}

		l.Height = max(len(taken.ends), 1) * rowHeight
		l.TextY = y + l.Height/2 + 4
		y += l.Height + laneGap
		g.Lanes = append(g.Lanes, l)
	}
	return y
}

// band is the bar of a fault.
func (d *drawing) band(i, y int) bar {
	f := &d.run.Faults[i]
	b := d.bar(f.From, f.To, y)
	kind := orDash(clean(f.Kind, 40))
	b.texts = []string{kind, "#" + strconv.Itoa(i+1)}

	span := fmt.Sprintf("from %s to %s (%s)", exact(b.from), exact(b.to), short(b.to-b.from))
	if f.To <= f.From {
		span = "at " + exact(b.from)
	}
	b.Tip = fmt.Sprintf("fault #%d on %s: %s %s", i+1, clean(f.place().String(), 60), kind, span)
	if f.Node >= 0 && f.Target != "" {
		b.Tip += ", " + clean(f.Target, 60)
	}

	if f.Error != "" {
		b.Class = "failed"
		b.texts = []string{kind + " (failed)", b.texts[1]}
		b.Tip += "; failed: " + clean(f.Error, 120)
	}
	return b
}

// labelBand puts the first of a band's texts that fits inside the band, or else between it and next.
func (d *drawing) labelBand(b *bar, next time.Duration) {
	for _, s := range b.texts {
		switch {
		case d.fits(s, b.from, b.to):
			b.Label = s
			b.TextX = b.X
		case d.fits(s, b.to, next):
			b.Label = s
			b.TextX = pct(d.part(b.to))
		default:
			continue
		}
		return
	}
}
