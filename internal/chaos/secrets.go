package chaos

import (
	"net/url"
	"strings"
)

// Secrets are the passwords of a user's nodes. A program gets them, and may print them or have them among its arguments.
type Secrets []string

// Hide removes them from a text, also in the form that they have in an address.
func (s Secrets) Hide(text string) string {
	var pairs []string
	for _, secret := range s {
		if secret != "" {
			_, escaped, _ := strings.Cut(url.UserPassword("", secret).String(), ":")
			pairs = append(pairs, secret, "(a password)", escaped, "(a password)")
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
