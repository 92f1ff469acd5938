package config

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"
)

// Passwords are what addresses without one of their own get.
type Passwords struct {
	Node, Sentinel         string
	NodeFile, SentinelFile string // where they stand, if that can be read again
}

// The variables with passwords; each has a twin with _FILE that names a file.
const (
	NodePassword     = "REDLOCK_PASSWORD" // #nosec G101 -- the names of variables
	SentinelPassword = "REDLOCK_SENTINEL_PASSWORD"
	InFile           = "_FILE"
)

// Kept is the variable by which a command of redlock run knows that something was kept from it.
const Kept = "REDLOCK_KEPT"

// WhyKept is for who lacks it.
const WhyKept = "the outer redlock does not pass passwords on to its command, nor a REDLOCK_NODES that contains one: " +
	"give them to this redlock again, as with REDLOCK_PASSWORD_FILE=FILE in the script"

// Passwords reads all of them.
func (v Variables) Passwords() (p Passwords, err error) {
	if p.Node, err = v.Password(NodePassword); err != nil {
		return p, err
	}
	p.Sentinel, err = v.Password(SentinelPassword)
	p.NodeFile, p.SentinelFile = rereadablePath(v.passwordPath(NodePassword)), rereadablePath(v.passwordPath(SentinelPassword))
	return p, err
}

// Password is the value of a variable, or what stands in the file that its twin names. Quotes stay, and so does the line
// end of a variable: they may belong to the password. If a server refuses it, package redisconn names them.
func (v Variables) Password(name string) (string, error) {
	file := v.passwordPath(name)
	if file == "" {
		return v[name], nil
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("%s cannot be read; name a file that this user may read", name+InFile)
	}
	password, err := parsePassword([][]byte{data})
	if err != nil {
		return "", fmt.Errorf("%s %w", name+InFile, err)
	}
	return password, nil
}

// passwordPath returns the path that the twin of a password's variable names.
func (v Variables) passwordPath(name string) string { return trimEnvValue(v[name+InFile]) }

func parsePassword(texts [][]byte) (string, error) {
	text, ok := decodeText(texts[0])
	if !ok {
		return "", errors.New("is not text; save the password alone, as UTF-8")
	}
	return strings.TrimRightFunc(text, unicode.IsSpace), nil
}

// isCompletePassword refuses an empty file, which is what a writer leaves first. A server that has dropped its password
// takes the old one, too.
func isCompletePassword(text []byte) bool {
	password, _ := parsePassword([][]byte{text})
	return password != ""
}

// takePasswordFile takes password_file out of the parameters, and sets password to what stands there. The provider reads
// the file anew; it is nil without the parameter.
func takePasswordFile(params map[string]string, username string, password *string) (provider func() (string, string), err error) {
	path, given := params["password_file"]
	delete(params, "password_file")
	switch {
	case !given:
		return provider, nil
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
	return func() (string, string) { return username, s.current() }, nil
}

// decodeText is what an editor saved: UTF-8, or UTF-16 with its mark, as on Windows.
func decodeText(data []byte) (text string, ok bool) {
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(data, []byte("\xff\xfe")):
		order = binary.LittleEndian
	case bytes.HasPrefix(data, []byte("\xfe\xff")):
		order = binary.BigEndian
	default:
		data = bytes.TrimPrefix(data, []byte("\xef\xbb\xbf"))
		return string(data), !bytes.ContainsRune(data, 0)
	}
	units := make([]uint16, 0, len(data)/2)
	for data = data[2:]; len(data) > 1; data = data[2:] {
		units = append(units, order.Uint16(data))
	}
	return string(utf16.Decode(units)), len(data) == 0
}

// passwordParam finds a password among an address's parameters.
var passwordParam = regexp.MustCompile(`(?i)[?&][a-z_]*password=[^&]`)

// HasPassword says whether what may be an address, or a list of them, contains a password. What is
// special in one should be percent-encoded, but it is a secret also where it is not.
func HasPassword(text string) bool {
	// The whole text counts, too: where a password contains a comma, none of the parts may show it.
	return hasPassword(text) || slices.ContainsFunc(Split(text), hasPassword)
}

func hasPassword(text string) bool {
	_, rest := cutScheme(text)
	user := strings.LastIndexByte(rest, '@')
	return user >= 0 && strings.Contains(rest[:user], ":") || passwordParam.MatchString(text)
}

// cutScheme is an address without its scheme.
func cutScheme(node string) (scheme, rest string) {
	if before, after, ok := strings.Cut(node, "://"); ok {
		return before + "://", after
	}
	return "", node
}

// passwordFileParam and ownOfSentinels find the parameters by which an address has passwords of its own.
var (
	passwordFileParam     = regexp.MustCompile(`[?&]password_file=`)
	sentinelPasswordParam = regexp.MustCompile(`[?&]sentinel_password(_file)?=`)
)

// Apply puts passwords into an address that has none, or the names of their files.
func (p Passwords) Apply(node string) string {
	scheme, rest := cutScheme(node)
	switch {
	case !strings.HasSuffix(strings.ToLower(scheme), "sentinel://"), sentinelPasswordParam.MatchString(rest):
	case p.SentinelFile != "":
		rest = withParameter(rest, "sentinel_password_file", p.SentinelFile)
	case p.Sentinel != "":
		rest = withParameter(rest, "sentinel_password", p.Sentinel)
	}
	end := strings.IndexAny(rest, "/?#")
	if end < 0 {
		end = len(rest)
	}
	user, host := "", rest[:end]
	if i := strings.LastIndexByte(host, '@'); i >= 0 {
		user, host = host[:i], host[i+1:]
	}
	if p.Node+p.NodeFile == "" || strings.Contains(user, ":") || passwordFileParam.MatchString(rest) {
		return scheme + rest
	}
	switch at, err := netip.ParseAddr(host); {
	case scheme != "":
	case strings.EqualFold(host, "unix:"): // as a node's name shows it
		scheme, host = "unix://", ""
	default:
		if scheme = "redis://"; err == nil && at.Is6() {
			host = "[" + host + "]"
		}
	}
	if p.NodeFile != "" {
		return scheme + withParameter(strings.TrimPrefix(user+"@", "@")+host+rest[end:], "password_file", p.NodeFile)
	}
	return scheme + user + url.UserPassword("", p.Node).String() + "@" + host + rest[end:]
}

// withParameter adds a parameter to an address.
func withParameter(rest, name, value string) string {
	fragment := ""
	if i := strings.IndexByte(rest, '#'); i >= 0 {
		rest, fragment = rest[:i], rest[i:]
	}
	with := "?"
	if strings.Contains(rest, "?") {
		with = "&"
	}
	return rest + with + name + "=" + url.QueryEscape(value) + fragment
}
