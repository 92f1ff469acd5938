package cli

import (
	"fmt"
	"strings"

	"github.com/redlock-go/redlock/internal/cli/acl"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// aclCmd prints the ACL rules that the lock needs.
type aclCmd struct {
	ServerVersion string `help:"The servers' version, such as 7.0 or 'valkey 9.1'. By default the rules work on every version from 6.2 on." placeholder:"V"`
	User          string `help:"The name of the Redis user." default:"redlock" placeholder:"redlock"`
	DB            int    `help:"The database that holds the lock's keys." default:"0" placeholder:"0" name:"db"`
	Cluster       bool   `help:"Print the rules for the members of a Redis Cluster." xor:"kind"`
	Sentinel      bool   `help:"Print the rules for the sentinels of a group, which have their own users." xor:"kind"`
}

// aclJSON is what --json prints.
type aclJSON struct {
	User  string `json:"user"`
	Rules string `json:"rules"`
}

// Run is called by kong to execute the command.
func (c *aclCmd) Run(a *app) error {
	if c.User == "" || strings.ContainsAny(c.User, " \t\n\v\f\r\x00") {
		return &usageError{fmt.Sprintf("%s %.80q is no name for a Redis user; give one word, without white space", a.source("user"), c.User)}
	}

	rules, err := c.findRules(a)
	if err != nil {
		return err
	}

	if a.flags.JSON {
		return a.printJSON(aclJSON{c.User, rules})
	}
	fmt.Fprintf(a.stdout, "ACL SETUSER %s reset on >PASSWORD %s\n", diag.QuoteWord(c.User), rules)
	return nil
}

// findRules returns the rules for a sentinel or a server.
func (c *aclCmd) findRules(a *app) (string, error) {
	if c.Sentinel {
		// A script may give the version of its servers to every call, and have newer sentinels.
		if acl.IsBefore62(c.ServerVersion) {
			fmt.Fprintln(a.stderr, "redlock: warning: this line is for sentinels of Redis 6.2 or newer; older ones have no ACLs, and the lock cannot use them")
		}
		return acl.Sentinel, nil
	}

	if err := c.checkPrefix(a); err != nil {
		return "", err
	}

	rules, err := acl.Rules(acl.Need{Version: c.ServerVersion, Prefix: a.flags.Prefix, DB: c.DB, Cluster: c.Cluster})
	if err != nil {
		return "", &usageError{err.Error()}
	}
	return rules, nil
}

// checkPrefix refuses a prefix with which no client could lock.
func (c *aclCmd) checkPrefix(a *app) error {
	switch {
	case !config.IsValidPrefix(a.flags.Prefix):
		return &usageError{a.source(config.Prefix) + " " + config.PrefixRule}
	case strings.HasPrefix(a.flags.Prefix, backend.OwnKeys):
		return &usageError{fmt.Sprintf("%s begins with %q, as only the lock's own records may; choose another prefix", a.source(config.Prefix), backend.OwnKeys)}
	}
	return nil
}
