package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"
)

// screen is a terminal in full-screen mode, on which top draws.
type screen struct {
	out        *os.File
	keys       int // the descriptor of the terminal's input, which is in raw mode; -1 for none
	savedState *term.State
}

const (
	enterScreen     = "\x1b[?1049h\x1b[?25l\x1b[?7l" // alternate buffer, no cursor, no wrapping
	leaveScreen     = "\x1b[?7h\x1b[?25h\x1b[?1049l"
	cursorHome      = "\x1b[H"
	eraseRestOfLine = "\x1b[K"
	eraseBelow      = "\x1b[J"
	bold            = "\x1b[1m"
	plain           = "\x1b[m"
)

// openScreen switches the standard output to full-screen mode. It returns a nil screen if the output is not a terminal
// that can position the cursor. The returned context is cancelled when the user presses q or Ctrl-C.
func (a *app) openScreen(ctx context.Context) (*screen, context.Context) {
	out, ok := a.out.w.(*os.File)
	canMoveCursor := a.env["TERM"] != "" && a.env["TERM"] != "dumb"
	wantsScreen := canMoveCursor && !a.flags.JSON
	if !ok || !wantsScreen || !term.IsTerminal(int(out.Fd())) {
		return nil, ctx
	}

	s := &screen{out: out, keys: -1}

	// Raw mode delivers a key without Enter. It also turns Ctrl-C from a signal into a key.
	if in, ok := a.stdin.(*os.File); ok && term.IsTerminal(int(in.Fd())) {
		if savedState, err := term.MakeRaw(int(in.Fd())); err == nil {
			s.keys = int(in.Fd())
			s.savedState = savedState
			keyed, quit := context.WithCancelCause(ctx)
			ctx = keyed
			go func() { quit(untilQuit(in)) }()
		}
	}

	fmt.Fprint(out, enterScreen)
	return s, ctx
}

// untilQuit reads keys until q, Ctrl-C or an error, and returns errQuit.
func untilQuit(keys io.Reader) error {
	const ctrlC = 3
	for key := make([]byte, 1); ; {
		_, err := keys.Read(key)
		isQuitKey := key[0] == 'q' || key[0] == 'Q' || key[0] == ctrlC
		if err != nil || isQuitKey {
			return errQuit
		}
	}
}

// close restores the terminal. It does nothing if s is nil.
func (s *screen) close() {
	if s == nil {
		return
	}

	fmt.Fprint(s.out, leaveScreen)
	if s.keys >= 0 {
		_ = term.Restore(s.keys, s.savedState)
	}
}

// draw puts lines on the screen.
func (s *screen) draw(lines []string) {
	width, height, err := term.GetSize(int(s.out.Fd()))
	if err != nil || width < 1 || height < 1 {
		width, height = 80, 24
	}
	fmt.Fprint(s.out, frame(lines, width, height))
}

// frame returns the output that redraws the screen with as many lines as fit, the first one in bold.
func frame(lines []string, width, height int) string {
	if len(lines) > height {
		// The count takes the last row. The limited capacity keeps append from overwriting the caller's lines.
		more := len(lines) - height + 1
		lines = append(lines[:height-1:height-1], fmt.Sprintf("… and %d more", more))
	}

	var b strings.Builder
	b.WriteString(cursorHome)
	for i, line := range lines {
		line = shorten(escape(line), width)
		full := textWidth(line) == width
		if i == 0 {
			line = bold + line + plain
		} else {
			b.WriteString("\r\n") // in raw mode, \n alone does not return to the first column
		}

		b.WriteString(line)
		if !full { // in a full line the cursor stays on the last character, which would be erased
			b.WriteString(eraseRestOfLine)
		}
	}

	// Erase what remains of a longer frame. On a full screen the line break would scroll.
	if len(lines) < height {
		b.WriteString("\r\n" + eraseBelow)
	}
	return b.String()
}
