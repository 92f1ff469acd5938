package cli

import "strings"

// sanitizeLabel turns any text into a label that the nodes can store: control characters become spaces, and the result
// is truncated to most bytes. Text that is only printed does not need this: see lineWriter.
func sanitizeLabel(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if isControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))

	if len(text) > most {
		// The cut may split a character, whose first bytes are then dropped.
		text = strings.ToValidUTF8(text[:most], "")
	}
	return text
}
