package diag

import (
	"regexp"
	"strings"
)

var plainWord = regexp.MustCompile(`^[\w+,./:=@-]+$`)

// ShellWord returns text as one word of a shell's command line, for advice that can be pasted.
func ShellWord(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
