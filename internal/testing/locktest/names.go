package locktest

import "strings"

// NamesFromData returns names that package redsync can lock. Only the first has a line feed.
func NamesFromData() []string {
	var everyByte []byte
	for b := range 256 {
		if b != '\n' {
			everyByte = append(everyByte, byte(b))
		}
	}

	return []string{
		"id:a\nf1\r\n", "id:\x00", "id:\x00b", "id:\xff", "id:\xfe", `id:\xff`, "id:{\x1b[2J}\u0085\x7f", "id:" + string(everyByte),
		"id:" + strings.Repeat("文", 1364) + "x", "id:" + strings.Repeat("\xff", 4093),
	}
}
