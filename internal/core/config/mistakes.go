package config

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// This file recognizes what people paste in place of an address, and says what to write instead. Nothing is converted:
// a guess could choose another server or database than the other clients, or turn TLS off.

// foreignForm is a way to write an address that belongs to another program. Any part of such a text may be a password,
// so it is not split into several addresses, and no message shows any of it.
type foreignForm struct {
	pattern *regexp.Regexp
	except  *regexp.Regexp // valid addresses that match pattern, if there are any
	advice  string
}

var foreignForms = []foreignForm{
	{ // a flag, outside a socket's path and an address's parameters
		pattern: regexp.MustCompile(`^([^?]*\s--?[a-z][a-z-]*(\s|$)|--?[a-z][a-z-]*\s)`),
		advice: "looks like a command line of redis-cli; for -h HOST -p PORT --user USER -a PASSWORD -n DB write redis://USER:PASSWORD@HOST:PORT/DB, " +
			"for -u URL the URL alone, and for --tls begin with rediss://",
	},
	{ // name=value before the path and the parameters, unless it is part of user:password@host
		pattern: regexp.MustCompile(`(?i)^([a-z+]+://)?([^?/]*[,;]\s*\w+|password)\s*=`),
		except:  regexp.MustCompile(`(?i)^([a-z+]+://)?[^?/#]*@[\pL\pN\s._:,%+\[\]-]+([/?]|$)`),
		advice: "looks like a connection string for another library; for HOST:PORT,password=KEY,ssl=True write rediss://:KEY@host:port, " +
			"without ssl=True begin with redis://, and " + encodeAdvice,
	},
	{pattern: regexp.MustCompile(`^["'](?s:.*)["']$|^"`), advice: "has quotes around it; remove them"},
}

const encodeAdvice = "percent-encode / ? # % @ , and spaces in the password, as in %2F for /"

// fromSocket matches a list from its first socket on. A socket's path may contain any character.
var fromSocket = regexp.MustCompile(`(?is)(^|[,\r\n])\s*unix:/.*`)

// foreignAdvice returns the advice for a text in a foreignForm, or "" for any other text.
func foreignAdvice(text string) string {
	text = fromSocket.ReplaceAllString(text, "")
	for _, form := range foreignForms {
		if !form.pattern.MatchString(text) {
			continue
		}
		if form.except == nil || !form.except.MatchString(text) {
			return form.advice
		}
	}
	return ""
}

// unescapedPassword matches credentials with a character that ends them early, or that a URL may not contain. An @ in a
// parameter does not count.
var unescapedPassword = regexp.MustCompile(`^[^?]*([/# "<>^{|}\\\x60]|%(.?[^0-9A-Fa-f]))[^?]*@|^[^?]*\?[^=]*@|^[^?]*%.?@`)

// socketPath matches the text after a scheme if it has no host and a path that is no database number, or if its path has
// the usual name of a socket.
var socketPath = regexp.MustCompile(`^([^/?]*@)?/[^?]*[^0-9/?]|^[^?]*/[^?]*\.sock(et)?([/?]|$)`)

// isTCPServer reports whether the scheme of s is that of one server on TCP, whose path can only be a database number.
func isTCPServer(s string) bool {
	scheme, _ := splitScheme(s)
	return scheme == "" || slices.Contains(serverSchemes, scheme) || Kind(s) == kindEndpoint
}

// likelyCause returns the mistake that probably made the address s fail with err, or else err. It only rewords a
// failure of Parse, whose own error would blame the host, port or database that a part of the password was taken for.
func likelyCause(s string, err error) error {
	switch scheme, rest := splitScheme(s); {
	case errors.Is(err, errNotURL) && strings.ContainsAny(s, "\r\n"):
		return errLineBreak
	case scheme == "http" || scheme == "https":
		return errors.New("is a URL of HTTP, perhaps of a REST API; give the service's Redis address, which begins with rediss:// or redis://")
	case scheme == "" && strings.HasPrefix(rest, "/"):
		return errSocketForm
	case scheme != "unix" && !errors.Is(err, errScheme) && unescapedPassword.MatchString(rest):
		return errors.New("has a character in its password that means something else in a URL; " + encodeAdvice +
			", or leave the password out and give password_file=FILE")
	case isTCPServer(s) && socketPath.MatchString(rest):
		return errors.New("seems to have the path of a socket; write unix:///path/to/socket, " +
			"or with a login and a database unix://user:password@/path/to/socket?db=1")
	}
	return err
}
