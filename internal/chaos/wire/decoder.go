package wire

import (
	"regexp"
	"strconv"
	"strings"
)

// Command is a request: its name as it was sent, and its arguments. A Decoder returns no empty one.
type Command []string

// Decoder reads the requests of one connection. Its zero value is ready for use.
type Decoder struct{ scanner scanner }

// Feed returns the requests that end in chunk. It keeps 64 KiB of a word, and 1024 words or about 1 MiB of a request.
// After bytes that are no request, such as those of TLS, it returns nothing any more.
func (d *Decoder) Feed(chunk []byte) (commands []Command) {
	d.decode(chunk, func(c Command, _ int64) { commands = append(commands, c) })
	return commands
}

// decode calls found for each request, with the offset of its end in the stream.
func (d *Decoder) decode(chunk []byte, found func(c Command, end int64)) {
	d.scanner.scan(chunk, true, func(m message) {
		if len(m.atoms) == 0 || m.kind == null { // a server skips these without a reply
			return
		}

		c := make(Command, len(m.atoms))
		for i, a := range m.atoms {
			c[i] = a.text
		}
		found(c, d.scanner.offset)
	})
}

var (
	commandName = regexp.MustCompile(`^[A-Za-z][\w.-]{0,39}$`)
	inlineWord  = regexp.MustCompile(`"(?:\\.|[^"\\])*"|'(?:\\'|[^'])*'|\S+`)
)

// splitInline returns the words of an inline request, without their quotes.
func splitInline(line string) []string {
	words := inlineWord.FindAllString(line, maxWords)
	for i, word := range words {
		if len(word) < 2 || word[0] != word[len(word)-1] {
			continue
		}

		switch inner := word[1 : len(word)-1]; word[0] {
		case '\'':
			words[i] = strings.ReplaceAll(inner, `\'`, "'")
		case '"':
			words[i] = inner
			if plain, err := strconv.Unquote(word); err == nil {
				words[i] = plain
			}
		}
	}
	return words
}
