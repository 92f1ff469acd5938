package cli

import "strings"

// sanitizeLabel makes a label that the nodes can store of any text: characters that steer become spaces, and the rest is cut
// to most bytes. Text that is only printed needs no cleaning: see lineWriter.
func sanitizeLabel(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if isControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	if len(text) > most {
		text = strings.ToValidUTF8(text[:most], "")
	}
	return text
}
