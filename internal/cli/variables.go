package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/alecthomas/kong"

	"github.com/redlock-go/redlock/internal/core/config"
)

// environment are the variables of the invocation. It resolves flags that were
// not given.
type environment config.Variables

func newEnvironment(environ []string) environment { return environment(config.Of(environ)) }

// Validate is for kong.
func (environment) Validate(*kong.Application) error { return nil }

// Resolve gives kong the value of a flag's variable.
func (e environment) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	if flag.Name == "help" || flag.Name == "version" {
		return nil, nil //nolint:nilnil // kong reads it as: no value here
	}
	value, err := config.Variables(e).Value(flag.Name)
	if odd, ok := errors.AsType[*config.PrefixError](err); ok && odd.IsUsable() {
		return nil, fmt.Errorf("%w, or if all clients use exactly this prefix, give it with %s", err, prefixFlag(odd.Value))
	}
	if value == "" || err != nil {
		return nil, err
	}
	return value, nil
}

// prefixFlag returns the flag for a prefix as it is typed in a shell, and the bare flag if the prefix cannot be copied
// from a terminal.
func prefixFlag(prefix string) string {
	if strings.ContainsFunc(prefix, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return "--prefix"
	}
	return "--prefix='" + strings.ReplaceAll(prefix, "'", `'\''`) + "'"
}

// atFlag is a text that begins with the flag whose value was wrong.
var atFlag = regexp.MustCompile(`^--([a-z-]+)`)

// nameVariable has a text about a wrong value name the variable from which the value came.
func (e environment) nameVariable(text string, args []string) string {
	m := atFlag.FindStringSubmatch(text)
	if m == nil || e[config.Name(m[1])] == "" || slices.ContainsFunc(args, func(arg string) bool { return arg == m[0] || strings.HasPrefix(arg, m[0]+"=") }) {
		return text
	}
	return config.Name(m[1]) + text[len(m[0]):]
}

// misspelt finds variables that are nearly one of ours, and says which.
func (e environment) misspelt(model *kong.Application) []string {
	var flags []string
	_ = kong.Visit(model, func(node kong.Visitable, next kong.Next) error {
		if flag, ok := node.(*kong.Flag); ok {
			flags = append(flags, flag.Name)
		}
		return next(nil)
	})
	return config.Variables(e).Misspelt(flags)
}
