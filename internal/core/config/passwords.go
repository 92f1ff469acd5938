package config

import (
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file keeps passwords out of addresses that others can see: it reads them from variables and files, and adds
// them just before parsing. It also detects passwords, so that redlock neither prints them nor passes them on.

// Passwords holds the passwords from the environment, for addresses that have none of their own.
type Passwords struct {
	Node, Sentinel         string
	NodeFile, SentinelFile string // the password files, if they can be read again
}

// The names of the password variables. Each has a variant with the suffix InFile, which names a file with the password.
const (
	NodePassword     = "REDLOCK_PASSWORD" // #nosec G101 -- the names of variables
	SentinelPassword = "REDLOCK_SENTINEL_PASSWORD"
	InFile           = "_FILE"
)

// Kept is the variable that tells a child of redlock run that secrets were removed from its environment.
const Kept = "REDLOCK_KEPT"

// WhyKept is the advice for a child that lacks its nodes or a password while Kept is set.
const WhyKept = "the outer redlock does not pass passwords on to its command, nor a REDLOCK_NODES that may contain one: " +
	"give them to this redlock again, as with REDLOCK_PASSWORD_FILE=FILE in the script"

// Passwords reads the passwords of the nodes and of the sentinels.
func (v Variables) Passwords() (p Passwords, err error) {
	p.Node, err = v.Password(NodePassword)
	if err != nil {
		return p, err
	}
	p.Sentinel, err = v.Password(SentinelPassword)

	p.NodeFile = rereadablePath(v.passwordPath(NodePassword))
	p.SentinelFile = rereadablePath(v.passwordPath(SentinelPassword))
	return p, err
}

// Password returns the contents of the file that the variable's _FILE variant names, or else the variable's value.
// Quotes are kept, and so is a line break in a variable, since they may be part of the password. If a server rejects
// the password, package redisconn points them out.
func (v Variables) Password(name string) (string, error) {
	file := v.passwordPath(name)
	if file == "" {
		return v[name], nil
	}

	data, err := readFile(file)
	if err != nil {
		return "", fmt.Errorf("%s %w", name+InFile, err)
	}
	password, err := parsePassword([][]byte{data})
	if err != nil {
		return "", fmt.Errorf("%s %w", name+InFile, err)
	}
	return password, nil
}

// passwordPath returns the path in the _FILE variant of a password variable.
func (v Variables) passwordPath(name string) string { return trimEnvValue(v[name+InFile]) }

// parsePassword returns the password in a file, without trailing white space, such as the line break that editors and
// echo append.
func parsePassword(texts [][]byte) (string, error) {
	// UTF-16 leaves zeros if it has no byte order mark, and U+FFFD if it is partly written.
	text := string(Decode(texts[0]))
	isTorn := strings.Contains(text, "\ufffd") && !utf8.Valid(texts[0])
	if isTorn || strings.Contains(text, "\x00") {
		return "", errors.New("is not text; save the password alone, as UTF-8")
	}
	return strings.TrimRightFunc(text, unicode.IsSpace), nil
}

// isCompletePassword reports whether a password file is not empty. It is checked only at a reload, since a file that is
// being rewritten is empty at first. If the password was really removed, keeping the old one is harmless, since the
// server then accepts that too.
func isCompletePassword(text []byte) bool {
	password, _ := parsePassword([][]byte{text})
	return password != ""
}

// takeLogin removes the parameters of the login from params, and completes *password by them. It returns a credentials
// provider if the password is in a file, and otherwise nil.
func takeLogin(params map[string]string, username string, password *string) (provider func() (string, string), err error) {
	sendsEmpty, err := takeBool(params, "auth_empty_password")
	if err != nil {
		return nil, err
	}
	fromFile, err := takePasswordFile(params, password)
	if err != nil {
		return nil, err
	}

	*password = backend.PasswordToSend(username, *password, sendsEmpty)
	if fromFile != nil {
		provider = func() (string, string) {
			return username, backend.PasswordToSend(username, fromFile(), sendsEmpty)
		}
	}
	return provider, nil
}

// takePasswordFile removes password_file from params, and sets *password to the file's contents. It returns a
// function that rereads the file, or nil if the parameter is absent.
func takePasswordFile(params map[string]string, password *string) (reread func() string, err error) {
	path, given := params["password_file"]
	delete(params, "password_file")
	switch {
	case !given:
		return reread, nil
	case path == "":
		return nil, errors.New("has an empty password_file; give the file's path, or leave the parameter out")
	case *password != "":
		return nil, errors.New("has both a password and password_file; leave out one of them")
	}

	s, err := newSecret(parsePassword, isCompletePassword, path)
	if err != nil {
		return nil, fmt.Errorf("password_file %w", err)
	}
	*password = s.value
	return s.current, nil
}

// passwordParam matches a password among the parameters of an address.
var passwordParam = regexp.MustCompile(`(?i)[?&][a-z_]*password=[^&]`)

// emptyPasswordParam matches the parameter that looks like a password, but only says that there is none.
var emptyPasswordParam = regexp.MustCompile(`([?&](sentinel_)?auth_empty_password)=(true|false|1|0)\b`)

// foreignPassword matches a password in a command line of redis-cli, or in another library's connection string.
var foreignPassword = regexp.MustCompile(`(?i)(-cli|-h|://\S*)\s(.*\s)?(-a|--pass|-u)\s|[,;]\s*password\s*=`)

// HasPassword reports whether text, which may be an address or a list of addresses, contains a password. It also finds
// a password whose special characters are not percent-encoded, since that is still a secret.
func HasPassword(text string) bool {
	// Check the whole text too: if a password contains a comma, none of the parts may look like one.
	return hasPassword(text) || slices.ContainsFunc(Split(text), hasPassword)
}

func hasPassword(text string) bool {
	_, rest := cutScheme(text)
	at := strings.LastIndexByte(rest, '@')
	isBeforeHost := at >= 0 && strings.Contains(rest[:at], ":")
	isParameter := passwordParam.MatchString(emptyPasswordParam.ReplaceAllString(text, "$1"))
	return isBeforeHost || isParameter || foreignPassword.MatchString(text)
}

// MayHavePassword is [HasPassword], and also reports a user for whom neither the address nor p has a password. redis-cli
// reads redis://WORD@host as a password, so that word may well be one.
func (p Passwords) MayHavePassword(list string) bool {
	return HasPassword(list) || slices.ContainsFunc(Split(list), func(node string) bool {
		scheme, rest := splitScheme(node)
		if scheme != "unix" && unescapedPassword.MatchString(rest) {
			return true
		}

		isUser := p.Node != "" || completesLogin.MatchString(rest)
		return hasLogin.MatchString(rest) && !isUser
	})
}

// These patterns match an address after its scheme: one with a login, and one whose parameters show that to be a user.
var (
	hasLogin       = regexp.MustCompile(`^[^/?#]+@`)
	completesLogin = regexp.MustCompile(`[?&](password_file=|auth_empty_password=(true|1)\b)`)
)

// cutScheme splits an address after its "://". scheme is "" if there is none.
func cutScheme(node string) (scheme, rest string) {
	if before, after, ok := strings.Cut(node, "://"); ok {
		return before + "://", after
	}
	return "", node
}

// These patterns match the parameters with which an address supplies its own passwords.
var (
	passwordFileParam     = regexp.MustCompile(`[?&]password_file=`)
	sentinelPasswordParam = regexp.MustCompile(`[?&]sentinel_password(_file)?=`)
)

// Apply returns the address node with each password that it lacks added, as a file name if there is one.
func (p Passwords) Apply(node string) string {
	// A mistaken address stays as it is, so that Parse recognizes the mistake and gives the right advice.
	if foreignAdvice(node) != "" || strings.HasPrefix(node, "/") {
		return node
	}

	// The sentinels' password is a parameter. A file is preferred, since each new connection reads it again.
	scheme, rest := cutScheme(node)
	switch {
	case !strings.HasSuffix(strings.ToLower(scheme), "sentinel://"), sentinelPasswordParam.MatchString(rest):
	case p.SentinelFile != "":
		rest = withParameter(rest, "sentinel_password_file", p.SentinelFile)
	case p.Sentinel != "":
		rest = withParameter(rest, "sentinel_password", p.Sentinel)
	}

	// Package url rejects some lists of hosts, such as "a:1,b", so the credentials are found by hand.
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	user := ""
	host := rest[:end]
	if i := strings.LastIndexByte(host, '@'); i >= 0 {
		user = host[:i]
		host = host[i+1:]
	}
	hasOwnPassword := strings.Contains(user, ":") || passwordFileParam.MatchString(rest)
	if p.Node+p.NodeFile == "" || hasOwnPassword {
		return scheme + rest
	}

	// Parse recognizes the short forms of a socket and of an IPv6 address only without credentials, so they become
	// URLs.
	switch at, err := netip.ParseAddr(host); {
	case scheme != "":
	case strings.EqualFold(host, "unix:"): // unix:/path, the form in node names
		scheme = "unix://"
		host = ""
	default:
		scheme = "redis://"
		if err == nil && at.Is6() {
			host = "[" + host + "]"
		}
	}

	if p.NodeFile != "" {
		// TrimPrefix drops the @ if there is no user.
		return scheme + withParameter(strings.TrimPrefix(user+"@", "@")+host+rest[end:], "password_file", p.NodeFile)
	}
	return scheme + user + url.UserPassword("", p.Node).String() + "@" + host + rest[end:]
}

// withParameter adds a parameter to an address.
func withParameter(rest, name, value string) string {
	fragment := ""
	if i := strings.IndexByte(rest, '#'); i >= 0 {
		fragment = rest[i:]
		rest = rest[:i]
	}

	with := "?"
	if strings.Contains(rest, "?") {
		with = "&"
	}
	return rest + with + name + "=" + url.QueryEscape(value) + fragment
}
