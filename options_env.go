package redlock

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file builds a Locker from environment variables.

// FromEnv returns a Locker configured by the environment variables that the redlock command reads, so that a
// service and its operators share one configuration:
//
//	REDLOCK_NODES               the nodes, separated by commas or newlines, in the syntax of ParseNodes
//	REDLOCK_PASSWORD            the password of the nodes that have none in their address
//	REDLOCK_SENTINEL_PASSWORD   the password of their sentinels
//	REDLOCK_PREFIX              WithKeyPrefix
//	REDLOCK_TTL                 WithTTL, for example 5s
//	REDLOCK_MAX_TTL             WithMaxTTL
//	REDLOCK_NODE_TIMEOUT        WithNodeTimeout
//	REDLOCK_QUORUM_WAIT         WithQuorumWait
//	REDLOCK_LIST_VERSION        WithListVersion
//	REDLOCK_CACHE_MODE          WithCacheMode, if true
//	REDLOCK_BEST_EFFORT         WithBestEffort, if true
//	REDLOCK_UNSAFE_TEST_MODE    WithUnsafeTestMode, if true, with a warning in the log
//
// REDLOCK_PASSWORD_FILE and REDLOCK_SENTINEL_PASSWORD_FILE name files that contain the passwords, and take
// precedence. Each new connection reads them again. An option in opts overrides its variable.
//
// An empty variable counts as unset, except for REDLOCK_PREFIX. Clients with different prefixes do not exclude each
// other, so FromEnv refuses a prefix that is empty or looks like a mistake in an env file or a template (quotes, a
// comment, a leading or trailing space, ${NAME}). Unset the variable for the default prefix, or give such a prefix with
// [WithKeyPrefix].
//
// FromEnv does no network I/O. All bad values are reported together, each as a *[ConfigError] that names the variable
// and shows no password. A variable that looks misspelt, such as REDLOCK_MAXTTL, is such an error too.
func FromEnv(opts ...Option) (*Locker, error) {
	vars := config.Of(os.Environ())
	nodes, nodesErr := envNodes(vars)
	envOpts, optionsErr := envOptions(vars, opts)
	if err := errors.Join(envTypos(vars), nodesErr, optionsErr); err != nil {
		return nil, err
	}

	l, err := New(nodes, append(envOpts, opts...)...) // the caller's options come last, and so override the variables
	if err != nil {
		return nil, err
	}

	if on, _ := vars.Value(config.TestMode); on != "" && l.settings.testMode {
		l.settings.logger.Warn("redlock: " + config.TestModeWarning)
	}
	return l, nil
}

// envSettings are the flags of the redlock command whose variables FromEnv reads. "nodes" must come first.
var envSettings = []string{"nodes", config.Prefix, "ttl", "max-ttl", "node-timeout", "quorum-wait", "list-version", "cache-mode", "best-effort", config.TestMode}

// envTypos returns an error for each variable that looks like a misspelling of one that FromEnv reads.
func envTypos(vars config.Variables) error {
	var errs []error
	for _, typo := range vars.Misspelt(envSettings) {
		errs = append(errs, &ConfigError{typo.Name, "", typo.Rule()})
	}
	return errors.Join(errs...)
}

func envNodes(vars config.Variables) ([]Node, error) {
	name := config.Name("nodes")
	list, err := vars.Value("nodes")
	if err != nil {
		return nil, &ConfigError{name, "", err.Error()}
	}

	urls, err := vars.URLs(list)
	if err != nil {
		return nil, &ConfigError{"variables", "", err.Error()}
	}
	if len(urls) == 0 {
		rule := "lists no nodes; give one Redis server, as in localhost:6379, or three, of which any one may fail: redis1:6379,redis2:6379,redis3:6379"
		if vars[config.Kept] != "" {
			rule += "; " + config.WhyKept
		}
		return nil, &ConfigError{name, "", rule + vars.NoNodesHint()}
	}

	nodes, err := ParseNodes(urls...)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return nodes, nil
}

// setsPrefix reports whether one of the options is WithKeyPrefix.
func setsPrefix(opts []Option) bool {
	const unset = "\x00" // no prefix may have a control character
	set := settings{prefix: unset}
	for _, o := range opts {
		if o != nil {
			o.applyLocker(&set)
		}
	}
	return set.prefix != unset
}

// envOptions returns an option for each variable that is set. REDLOCK_PREFIX is not read if given has WithKeyPrefix.
func envOptions(vars config.Variables, given []Option) (opts []Option, err error) {
	var errs []error
	for _, setting := range envSettings[1:] {
		if setting == config.Prefix && setsPrefix(given) {
			continue
		}

		text, err := vars.Value(setting)
		if refused, ok := errtype.As[*config.PrefixError](err); ok {
			err = refused.WithAdvice(fmt.Sprintf("WithKeyPrefix(%q)", refused.Value))
		}
		if text != "" && err == nil {
			var option Option
			option, err = envOption(setting, text)
			if option != nil {
				opts = append(opts, option)
			}
		}

		if err != nil {
			errs = append(errs, &ConfigError{config.Name(setting), "", err.Error()})
		}
	}
	return opts, errors.Join(errs...)
}

// envOption parses the value of a variable. It returns a nil Option if the value selects the default.
func envOption(setting, text string) (Option, error) {
	switch setting {
	case config.Prefix:
		return WithKeyPrefix(text), nil
	case "list-version":
		n, err := strconv.Atoi(text)
		if err != nil {
			return nil, fmt.Errorf("%q is not a whole number", text)
		}
		return WithListVersion(n), nil
	case "cache-mode":
		return ifTrue(text, WithCacheMode())
	case "best-effort":
		return ifTrue(text, WithBestEffort())
	case config.TestMode:
		return ifTrue(text, WithUnsafeTestMode())
	}

	// All other variables are durations.
	d, err := config.Duration(text)
	switch {
	case err != nil:
		return nil, err
	case setting == "ttl":
		return WithTTL(d), nil
	case setting == "max-ttl":
		return WithMaxTTL(d), nil
	case setting == "quorum-wait":
		return WithQuorumWait(d), nil
	case d == 0: // selects the default node timeout, as --node-timeout 0 does
		return nil, nil //nolint:nilnil // as said above
	}
	return WithNodeTimeout(d), nil
}

// ifTrue parses text as a boolean, and returns option if it is true and nil otherwise.
func ifTrue(text string, option Option) (Option, error) {
	on, err := config.Bool(text)
	if !on {
		return nil, err
	}
	return option, nil
}
