package cli

import (
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/term"
)

// This file lays out tables and fits them to the terminal. Widths count terminal columns of the escaped text.

// widestCell is the maximum width of a cell, in columns. Every token and label that redlock writes fits. Only a lock's
// name may be wider, since inspect and break need all of it.
const widestCell = 1024

// brevity is how much a table leaves out to fit a terminal.
type brevity int

const (
	whole brevity = iota
	brief         // omits what another column repeats
	terse         // also omits details that inspect shows
)

// These match the default label of run and elect.
var (
	labelTime = regexp.MustCompile(`^(\S+ pid \d+) since \S+(: )`)
	labelPid  = regexp.MustCompile(`^(\S+) pid \d+ since \S+(: )`)
)

// label shortens a default label, so that its host and its command fit. Other labels stay as they are.
func (b brevity) label(text string) string {
	switch b {
	case brief:
		return labelTime.ReplaceAllString(text, "$1$2")
	case terse:
		return labelPid.ReplaceAllString(text, "$1$2")
	default:
		return text
	}
}

// outputWidth returns the width of the standard output in columns, or math.MaxInt for a pipe or a file.
func (a *app) outputWidth() int {
	if f, ok := a.out.w.(*os.File); ok {
		if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
			return width
		}
	}
	return math.MaxInt
}

// table prints rows in aligned columns.
func (a *app) table(rows [][]string) { a.printLines(columns(rows)) }

func (a *app) printLines(lines []string) {
	for _, line := range lines {
		fmt.Fprintln(a.stdout, line)
	}
}

// printed escapes and shortens a value for a cell, or for the middle of a sentence.
func printed(value string) string { return shorten(escape(value), widestCell) }

// columns formats rows as lines, with each column as wide as its widest cell.
func columns(rows [][]string) []string { return align(rows, widthsOf(rows)) }

// wrapLastColumn is like columns, and breaks the cells of the last column so that the lines fit in room columns.
func wrapLastColumn(rows [][]string, room int) (lines []string) {
	widths := widthsOf(rows)
	for _, row := range rows {
		last := len(row) - 1
		// align trims trailing spaces, so pad the lead up to the last column again.
		lead := align([][]string{row[:last]}, widths)[0]
		lead += strings.Repeat(" ", lineWidth(widths[:last])+gap-textWidth(lead))

		// The last column keeps a width of ten, even if the line then exceeds room.
		lines = append(lines, wrap(lead, row[last], max(room, textWidth(lead)+10))...)
	}
	return lines
}

// fit returns the most detailed form of a table that fits in room columns. If none fits, it shortens the widest columns.
func fit(room int, form func(brevity) [][]string) []string {
	var rows [][]string
	var widths []int
	for b := whole; b <= terse; b++ {
		rows = form(b)
		widths = widthsOf(rows)
		if lineWidth(widths) <= room {
			break
		}
	}

	for lineWidth(widths) > room && slices.Max(widths) > 1 {
		widths[slices.Index(widths, slices.Max(widths))]--
	}
	return align(rows, widths)
}

// gap is the number of spaces between two columns.
const gap = 2

func lineWidth(widths []int) int {
	sum := -gap // the last column has no gap after it
	for _, width := range widths {
		sum += width + gap
	}
	return sum
}

func widthsOf(rows [][]string) (widths []int) {
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}

			widest := widestCell
			if i == 0 && rows[0][0] == "NAME" {
				widest = widestName
			}
			widths[i] = max(widths[i], textWidth(shorten(escape(cell), widest)))
		}
	}
	return widths
}

// align cuts or pads each cell to the width of its column.
func align(rows [][]string, widths []int) (lines []string) {
	for _, row := range rows {
		var b strings.Builder
		for i, cell := range row {
			cell = shorten(escape(cell), widths[i])
			padding := max(0, min(widths[i], widestCell)-textWidth(cell)) // one huge name must not inflate every row
			b.WriteString(cell + strings.Repeat(" ", padding+gap))
		}
		lines = append(lines, strings.TrimRight(b.String(), " "))
	}
	return lines
}

// without returns a table without the column that has this heading.
func without(heading string, rows [][]string) [][]string {
	at := slices.Index(rows[0], heading)
	for i, row := range rows {
		rows[i] = slices.Delete(row, at, at+1)
	}
	return rows
}
