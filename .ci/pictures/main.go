// Command pictures makes an SVG of a terminal's text, as tmux capture-pane -e gives it:
//
//	tmux capture-pane -p -e | go run ./.ci/pictures "redlock top" >docs/pictures/top.svg
//
// Of the escape sequences bold is kept.
package main

import (
	"fmt"
	"html"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode/utf8"
)

// The size of a character, and the room around the text, in pixels.
const (
	wide, high = 8.43, 19
	margin     = 16
	bar        = 30 // of the window's title
)

var (
	bold    = regexp.MustCompile(`\x1b\[1m(.*?)(?:\x1b\[(?:0|39|49)?m|$)`)
	escapes = regexp.MustCompile(`\x1b\[[0-9;?]*[A-Za-z]`)
)

func main() {
	text, err := io.ReadAll(os.Stdin)
	if err != nil || len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: pictures TITLE <TEXT >FILE.svg")
		os.Exit(64)
	}
	fmt.Print(draw(os.Args[1], strings.Split(strings.TrimRight(string(text), "\n "), "\n")))
}

// draw puts lines into a window.
func draw(title string, lines []string) string {
	columns := 0
	for _, line := range lines {
		columns = max(columns, utf8.RuneCountInString(escapes.ReplaceAllString(line, "")))
	}
	w, h := int(float64(columns)*wide)+2*margin, bar+len(lines)*high+2*margin
	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" width="%d" height="%d" role="img" aria-label="%s">`+"\n", w, h, w, h, html.EscapeString(title))
	fmt.Fprintf(&b, `<rect width="%d" height="%d" rx="8" fill="#1b1f27"/><rect width="%d" height="%d" rx="8" fill="#2b313c"/>`+"\n", w, h, w, bar)
	fmt.Fprintf(&b, `<text x="%d" y="20" fill="#aab2c0" font-family="sans-serif" font-size="13" text-anchor="middle">%s</text>`+"\n", w/2, html.EscapeString(title))
	b.WriteString(`<g xml:space="preserve" fill="#e4e8ef" font-family="DejaVu Sans Mono, Menlo, Consolas, monospace" font-size="14">` + "\n")
	for i, line := range lines {
		strong := bold.MatchString(line)
		line = escapes.ReplaceAllString(line, "")
		if strings.TrimSpace(line) == "" {
			continue
		}
		weight := ""
		if strong {
			weight = ` font-weight="bold"`
		}
		// The length is given, so that another font does not move the columns, and spaces are kept.
		fmt.Fprintf(&b, `<text x="%d" y="%d" textLength="%.0f"%s>%s</text>`+"\n", margin, bar+margin+i*high+14, float64(utf8.RuneCountInString(line))*wide, weight, html.EscapeString(strings.ReplaceAll(line, " ", "\u00a0")))
	}
	b.WriteString("</g>\n</svg>\n")
	return b.String()
}
