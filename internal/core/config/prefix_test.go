package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

var honestPrefixes = []string{
	"lock:", "{app}:", "{0}:", "app:{eu-1}:lock:", "shop/prod/", "App\\Lock\\", "my app:", "team#1:", "a%20b:", "%d0%b0:", "100%:", "$:",
	"cache::", ":1:", "o'brien:", "a@b.example:", "__locks__:", "nullable:", "env=prod,app=x:", "[prod]", "(prod)", "a->b:", "-x", "замок:", "锁:", "می\u200cشود:",
}

func prefixOf(value string) (string, error) {
	return config.Variables{"REDLOCK_PREFIX": value}.Value(config.Prefix)
}

func TestIntendedPrefixesAreAccepted(t *testing.T) {
	for _, value := range honestPrefixes {
		got, err := prefixOf(value)
		require.NoError(t, err)
		require.Equal(t, value, got)
	}
}

func TestOnlyAnUnsetVariableMeansTheDefaultPrefix(t *testing.T) {
	got, err := config.Variables{}.Value(config.Prefix)
	require.NoError(t, err)
	require.Empty(t, got)

	_, err = prefixOf("")
	require.ErrorAs(t, err, new(*config.PrefixError))
}

func TestLeftoversInAPrefixAreRefused(t *testing.T) {
	for has, values := range map[string][]string{
		"line break":  {"a:\r", "a:\n", "a:\nb", `a:\n`},
		"comment":     {"a:   # alike", "# empty", "#", "#a:", "a: ; alike", "a:\t// alike"},
		"white space": {"a: ", " a:", "a:\t", "a:\u00a0", " "},
		"invisible":   {"\ufeffa:", "a\u200b:", "ï»¿a:", "\u200ea:", "a:\u200e"},
		"quotes":      {`"a:"`, "'a:'", `""`, `"a:`, "'a:", "a:'", `a:"b":`, "a:'b':", "“a:”", "`a`"},
		"syntax":      {"=a:", "a:,", "a:;", "a:REDLOCK_TTL=5s"},
		"placeholder": {
			"${X}", "a:${X:-b}:", "$(X)", "$X:", "{{ x }}", "{{.X}}:", "{% x %}", "{}:", "#{x}:", "%{x}", "<%= x", "((x))", "%s", "%slock:", "%d:", "%i:",
			"%(x)s", "%!s(MISSING)", "%APP%:", "%DB_A%:", "@APP@:", "__APP__:", "<no value>", "<nil>:", "undefined:", "a:None:", "null", "~", "[object Object]",
		},
	} {
		for _, value := range values {
			_, err := prefixOf(value)
			odd, ok := errtype.As[*config.PrefixError](err)
			require.True(t, ok, "%q", value)
			require.Contains(t, odd.Has, has, "%q", value)
		}
	}
}

// FuzzPrefix holds that no prefix is ever changed, and that none passes with what a file adds.
func FuzzPrefix(f *testing.F) {
	for _, value := range honestPrefixes {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		if got, err := prefixOf(value); err == nil {
			require.Equal(t, value, got)
		}
		for _, form := range []string{"… ", " …", "…\r", "…\n", `"…"`, "'…'", "… # why", "\ufeff…", "…${X}", "{{ x }}…"} {
			_, err := prefixOf(strings.Replace(form, "…", value, 1))
			require.Error(t, err, "%q in %q", value, form)
		}
	})
}
