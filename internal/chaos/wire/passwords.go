package wire

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file keeps passwords out of all that redlock chaos prints and saves: requests, replies, and what programs write.

const (
	hidden          = "(a password)"
	withheld        = "(hidden)"
	maxPasswords    = 1000
	minPasswordPart = 3 // a shorter start or end of a password would match too many tokens
)

// secretCommands may have a password anywhere in their arguments or their reply.
var secretCommands = setOf("AUTH HELLO MIGRATE CONFIG ACL SENTINEL SLOWLOG COMMANDLOG DEBUG MODULE")

var (
	passwordInURL   = regexp.MustCompile(`://(?:[^:/@\s]*:)?(\S+)@`)
	passwordInQuery = regexp.MustCompile(`(?i)password=([^&\s]+)`)
)

// Passwords are the texts that are never shown. [Passwords.Add] fills the list.
type Passwords []string

// Add notes passwords, also in the forms that they have in an address.
func (p *Passwords) Add(more ...string) {
	for _, password := range more {
		inURL := strings.TrimPrefix(url.UserPassword("", password).String(), ":")
		for _, form := range []string{password, inURL, url.QueryEscape(password)} {
			if form != "" && len(*p) < maxPasswords && !slices.Contains(*p, form) {
				*p = append(*p, form)
			}
		}
	}
}

// learn notes the passwords in one of the secretCommands, so that they are hidden in other requests too.
func (p *Passwords) learn(name string, args []string) {
	for i, arg := range args {
		after := -1 // the distance from arg to a password
		switch word := strings.ToUpper(arg); {
		case name == "AUTH" && i == len(args)-1:
			after = 0
		case name == "ACL" && strings.IndexAny(arg, "<>") == 0: // the rules >password and <password
			p.Add(arg[1:])
		case name == "CONFIG" && !strings.EqualFold(args[0], "SET"): // CONFIG GET names settings, but has no values
		case word == "AUTH2", word == "AUTH" && name == "HELLO":
			after = 2 // a user name comes first
		case strings.HasSuffix(word, "AUTH"), strings.HasSuffix(word, "PASS"): // as in masterauth and requirepass
			after = 1
		}

		if after >= 0 && i+after < len(args) {
			p.Add(args[i+after])
		}
	}
}

// Hide replaces the passwords in a text, and those in any address that it has.
func (p *Passwords) Hide(text string) string { return p.hide(text, nil) }

// HideInOutput is Hide for a process's output, which may end within a password. isCut says that it may begin within one
// too.
func (p *Passwords) HideInOutput(text string, isCut bool) string {
	var parts [][2]int
	for _, password := range *p {
		for n := minPasswordPart; n < len(password); n++ {
			if isCut && strings.HasPrefix(text, password[len(password)-n:]) {
				parts = append(parts, [2]int{0, n})
			}
			if strings.HasSuffix(text, password[:n]) {
				parts = append(parts, [2]int{len(text) - n, len(text)})
			}
		}
	}
	return p.hide(text, parts)
}

// hide replaces the given spans too. It finds all passwords before it replaces any, since they may overlap each other or
// the syntax of an address.
func (p *Passwords) hide(text string, spans [][2]int) string {
	for _, password := range *p {
		// The search goes on within a match, since a password may overlap itself.
		for from := 0; strings.Contains(text[from:], password); from++ {
			from += strings.Index(text[from:], password)
			spans = append(spans, [2]int{from, from + len(password)})
		}
	}

	// Neither pattern can match without one of these characters, so most texts skip the search.
	if strings.ContainsAny(text, "@=") {
		for _, m := range slices.Concat(passwordInURL.FindAllStringSubmatchIndex(text, -1), passwordInQuery.FindAllStringSubmatchIndex(text, -1)) {
			spans = append(spans, [2]int{m[2], m[3]})
		}
	}
	slices.SortFunc(spans, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })

	var out strings.Builder
	end := 0
	for _, span := range spans {
		if span[0] >= end {
			out.WriteString(text[end:span[0]] + hidden)
		}
		end = max(end, span[1])
	}
	return out.String() + text[end:]
}

// withhold checks a text that was escaped and cut before these passwords were known. It withholds all of the text,
// since the checksum of a cut word tells of the password too.
func (p *Passwords) withhold(text string) string {
	for _, password := range *p {
		shown := escape(password)
		if strings.Contains(text, shown) {
			return withheld
		}

		// The cut may have left only the start of the password.
		for n := minPasswordPart; n < min(len(shown), len(text)); n++ {
			if strings.Contains(text, shown[:n]+"…") {
				return withheld
			}
		}
	}
	return text
}
