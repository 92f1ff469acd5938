package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// Variables holds the environment variables of a process, by name.
type Variables map[string]string

// Of returns the Variables in environ, which has the format of os.Environ.
func Of(environ []string) Variables {
	v := make(Variables, len(environ))
	for _, line := range environ {
		if name, value, ok := strings.Cut(line, "="); ok {
			v[name] = value
		}
	}
	return v
}

const envPrefix = "REDLOCK_"

// TestMode is the name of the setting that enables the unsafe test mode.
const TestMode = "unsafe-test-mode"

// TestModeWarning is logged whenever the test mode is enabled from outside the program, since an environment variable
// may leak into production.
const TestModeWarning = "unsafe test mode is on (REDLOCK_UNSAFE_TEST_MODE): two clients may hold the same lock after a server restarts; never use it in production"

// Name returns the environment variable for a setting. A setting has the same name as its flag.
func Name(setting string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(setting, "-", "_"))
}

// Value returns the value of a setting's variable, without surrounding quotes and line breaks. An empty value means that
// the variable is not set, because a Compose file passes on a variable that the host lacks as empty. The [Prefix] is the
// exception: it is returned exactly, or refused with a *PrefixError.
func (v Variables) Value(setting string) (string, error) {
	name := Name(setting)
	value, isSet := v[name]
	switch {
	case utf8.ValidString(value):
	case HasPassword(value): // the error must not quote a password
		return "", fmt.Errorf("%s is not valid UTF-8", name)
	default:
		return "", fmt.Errorf("%s is not valid UTF-8: %q", name, value)
	}

	if setting == Prefix && isSet {
		return value, checkPrefix(value)
	}
	return trimEnvValue(value), nil
}

// trimEnvValue removes what an env file may leave around a value: quotes, which docker run --env-file keeps, and the
// line breaks and byte order mark of Windows.
func trimEnvValue(value string) string {
	value = strings.TrimRight(strings.TrimPrefix(value, "\ufeff"), "\r\n")
	if isQuoted(value) {
		return value[1 : len(value)-1]
	}
	return value
}

func isQuoted(value string) bool {
	n := len(value)
	return n > 1 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'')
}

// NoNodesHint returns advice to append to the error for an empty list of nodes, if another variable has a Redis URL.
// Otherwise it returns "". That variable is never read in place of REDLOCK_NODES, since it may name a cache.
func (v Variables) NoNodesHint() string {
	// This process runs under redlock run, which may have withheld REDLOCK_NODES. WhyKept is the advice for that.
	if v[Kept] != "" {
		return ""
	}

	// REDIS_URL is the usual name, so it is tried first.
	for _, name := range slices.Concat([]string{"REDIS_URL"}, slices.Sorted(maps.Keys(v))) {
		if scheme, _ := splitScheme(trimEnvValue(v[name])); slices.Contains(serverSchemes, scheme) && !strings.HasPrefix(name, envPrefix) {
			return fmt.Sprintf(`; %s is not read: to lock on that server, set REDLOCK_NODES="$%[1]s"`, name)
		}
	}
	return ""
}

// Bool parses a Boolean setting: true, 1 or yes, or false, 0 or no, in any case.
func Bool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "1", "yes":
		return true, nil
	case "false", "0", "no":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}
