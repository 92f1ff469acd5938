package cli

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/alecthomas/kong"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// environment holds the environment variables of the invocation. It supplies the values of flags that were not given.
type environment config.Variables

func newEnvironment(environ []string) environment { return environment(config.Of(environ)) }

// Validate implements kong.Resolver.
func (environment) Validate(*kong.Application) error { return nil }

// Resolve returns the value of a flag's variable to kong.
func (e environment) Resolve(_ *kong.Context, _ *kong.Path, flag *kong.Flag) (any, error) {
	// An image may set REDLOCK_VERSION for its own use, which must not be read as --version.
	if flag.Name == "help" || flag.Name == "version" {
		return nil, nil //nolint:nilnil // to kong, this means no value
	}

	value, err := config.Variables(e).Value(flag.Name)
	if refused, ok := errtype.As[*config.PrefixError](err); ok {
		return nil, refused.WithAdvice(prefixFlag(refused.Value))
	}

	if value == "" || err != nil {
		return nil, err
	}
	return value, nil
}

// prefixFlag returns the flag for a prefix as it is typed in a shell. A prefix that cannot be copied from a terminal is
// taken from its variable.
func prefixFlag(prefix string) string {
	if strings.ContainsFunc(prefix, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return `--prefix="$REDLOCK_PREFIX"`
	}
	return "--prefix='" + strings.ReplaceAll(prefix, "'", `'\''`) + "'"
}

// atFlag matches the flag at the start of kong's error about an invalid value.
var atFlag = regexp.MustCompile(`^--([a-z-]+)`)

// nameVariable rewrites an error about a flag's value to name the variable, if the value came from there.
func (e environment) nameVariable(text string, args []string) string {
	m := atFlag.FindStringSubmatch(text)
	if m == nil {
		return text
	}

	flag := m[0]
	value, err := config.Variables(e).Value(m[1])
	isUnset := value == "" && err == nil
	isGiven := slices.ContainsFunc(args, func(arg string) bool { return arg == flag || strings.HasPrefix(arg, flag+"=") })
	if isUnset || isGiven {
		return text
	}
	return config.Name(m[1]) + text[len(flag):]
}

// refuseTypos returns a usage error if the name of a variable is close to one that the command reads. Commands such as help,
// which read at most one variable, work regardless.
func (e environment) refuseTypos(parsed *kong.Context) error {
	if command := parsed.Selected(); command != nil && command.Tag.Has("variable") {
		return nil
	}

	var read []string
	for _, flag := range parsed.Flags() {
		read = append(read, flag.Name)
	}

	var lines []string
	for _, typo := range config.Variables(e).Misspelt(read, flagNames(parsed.Model)...) {
		lines = append(lines, typo.Name+" "+typo.Rule())
	}
	if len(lines) > 0 {
		return &usageError{strings.Join(lines, "\n")}
	}
	return nil
}

// flagNames returns the flags of all commands.
func flagNames(model *kong.Application) (names []string) {
	_ = kong.Visit(model, func(node kong.Visitable, next kong.Next) error {
		if flag, ok := node.(*kong.Flag); ok {
			names = append(names, flag.Name)
		}
		return next(nil)
	})
	return names
}
