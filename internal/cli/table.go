package cli

import (
	"fmt"
	"strings"
)

// widestCell is how many columns of a cell are printed. Every name, token and label of redlock's own fits.
const widestCell = 1024

// table prints rows in columns as wide as they need.
func (a *app) table(rows [][]string) {
	for _, line := range columns(rows) {
		fmt.Fprintln(a.stdout, line)
	}
}

// printed is a value as it is printed in a cell, or in the middle of a sentence.
func printed(value string) string { return shorten(escape(value), widestCell) }

// columns are rows as lines, in which every column is as wide as it needs.
func columns(rows [][]string) (lines []string) {
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], textWidth(printed(cell)))
		}
	}
	for _, row := range rows {
		var b strings.Builder
		for i, cell := range row {
			cell = printed(cell)
			b.WriteString(cell + strings.Repeat(" ", widths[i]-textWidth(cell)+2))
		}
		lines = append(lines, strings.TrimRight(b.String(), " "))
	}
	return lines
}
