package wire

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file keeps passwords out of the recorded requests and replies, which are printed and saved in reports.

const (
	hidden            = "(a password)"
	withheld          = "(hidden)"
	maxPasswords      = 1000
	minPasswordPrefix = 3 // a shorter start of a password would match too many tokens
)

// secretCommands may have a password anywhere in their arguments or their reply.
var secretCommands = setOf("AUTH HELLO MIGRATE CONFIG ACL SENTINEL SLOWLOG COMMANDLOG DEBUG MODULE")

var (
	passwordInURL   = regexp.MustCompile(`://(?:[^:/@\s]*:)?(\S+)@`)
	passwordInQuery = regexp.MustCompile(`(?i)password=([^&\s]+)`)
)

// passwords are the texts that are never shown.
type passwords []string

// add notes passwords, also in the forms that they have in an address.
func (p *passwords) add(more ...string) {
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
func (p *passwords) learn(name string, args []string) {
	for i, arg := range args {
		after := -1 // the distance from arg to a password
		switch word := strings.ToUpper(arg); {
		case name == "AUTH" && i == len(args)-1:
			after = 0
		case name == "ACL" && strings.IndexAny(arg, "<>") == 0: // the rules >password and <password
			p.add(arg[1:])
		case name == "CONFIG" && !strings.EqualFold(args[0], "SET"): // CONFIG GET names settings, but has no values
		case word == "AUTH2", word == "AUTH" && name == "HELLO":
			after = 2 // a user name comes first
		case strings.HasSuffix(word, "AUTH"), strings.HasSuffix(word, "PASS"): // as in masterauth and requirepass
			after = 1
		}

		if after >= 0 && i+after < len(args) {
			p.add(args[i+after])
		}
	}
}

// hide finds all passwords before it replaces any, since they may overlap each other or the syntax of an address.
func (p *passwords) hide(text string) string {
	var spans [][2]int
	for _, password := range *p {
		for end := 0; strings.Contains(text[end:], password); {
			end += strings.Index(text[end:], password) + len(password)
			spans = append(spans, [2]int{end - len(password), end})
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
func (p *passwords) withhold(text string) string {
	for _, password := range *p {
		shown := escape(password)
		if strings.Contains(text, shown) {
			return withheld
		}

		// The cut may have left only the start of the password.
		for n := minPasswordPrefix; n < min(len(shown), len(text)); n++ {
			if strings.Contains(text, shown[:n]+"…") {
				return withheld
			}
		}
	}
	return text
}
