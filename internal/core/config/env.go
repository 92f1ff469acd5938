package config

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// Variables are those of a process, by name.
type Variables map[string]string

// Of makes them of what os.Environ gives.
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

// TestMode is the setting of the unsafe test mode.
const TestMode = "unsafe-test-mode"

// TestModeWarning is logged wherever that mode comes from outside a program, since a variable may leak.
const TestModeWarning = "unsafe test mode is on (REDLOCK_UNSAFE_TEST_MODE): two clients may hold the same lock after a server restarts; never use it in production"

// Name is the variable of a setting, which has the name of its flag.
func Name(setting string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(setting, "-", "_"))
}

// Value is what a setting's variable says. An empty one is not set: a compose file makes it so
// that hands on what its host does not have.
func (v Variables) Value(setting string) (string, error) {
	name := Name(setting)
	value := v[name]
	switch {
	case utf8.ValidString(value):
	case HasPassword(value):
		return "", fmt.Errorf("%s is not valid UTF-8", name)
	default:
		return "", fmt.Errorf("%s is not valid UTF-8: %q", name, value)
	}
	if setting == Prefix {
		return value, checkPrefix(value)
	}
	return trimEnvValue(value), nil
}

// trimEnvValue is a value without what a file of variables may leave around it: quotes, which
// docker run --env-file keeps, and the line ends and byte order mark of Windows.
func trimEnvValue(value string) string {
	value = strings.TrimRight(strings.TrimPrefix(value, "\ufeff"), "\r\n")
	if n := len(value); n > 1 && value[0] == value[n-1] && (value[0] == '"' || value[0] == '\'') {
		return value[1 : n-1]
	}
	return value
}

// Bool reads a flag that is on or off.
func Bool(text string) (bool, error) {
	switch strings.ToLower(text) {
	case "true", "1", "yes":
		return true, nil
	case "false", "0", "no":
		return false, nil
	}
	return false, fmt.Errorf("%q is neither true nor false", text)
}
