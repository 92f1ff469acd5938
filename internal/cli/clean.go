package cli

import (
	"strings"
	"unicode"
)

// clean makes a label of any text: without characters that steer a terminal or turn the line round, and cut to so
// many bytes.
func clean(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "")
	}
	return text
}
