package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"
)

// parseSentinel parses redis+sentinel://user:password@h1,h2:26379/name?db=1 into a. Its errors omit the address.
func (a *Address) parseSentinel(s string, secure bool) error {
	list, err := parseHosts(s, SentinelPort)
	if err != nil {
		return err
	}

	opt := &redis.FailoverOptions{SentinelAddrs: list.addrs, MasterName: pathOf(list.first)}
	if opt.MasterName == "" || strings.Contains(opt.MasterName, "/") {
		return errors.New("has no master name; write redis+sentinel://h1,h2,h3/name, and a database as ?db=1")
	}
	// A comma here usually means that further nodes were not split off.
	if strings.Contains(opt.MasterName, ",") {
		return errors.New("has a comma in the master's name; give every node as an address of its own")
	}

	opt.Username, opt.Password = credentials(list.first)
	params, own := splitSentinelParams(list.params)
	opt.CredentialsProvider, err = takeLogin(params, opt.Username, &opt.Password)
	if err != nil {
		return err
	}

	opt.DB, err = databaseNumber(params["db"])
	if err != nil {
		return err
	}
	delete(params, "db")

	opt.SentinelUsername = own["username"]
	opt.SentinelPassword = own["password"]
	delete(own, "username")
	delete(own, "password")
	a.SentinelCredentials, err = takeLogin(own, opt.SentinelUsername, &opt.SentinelPassword)
	if err != nil {
		return fmt.Errorf("of the sentinels: %w", err)
	}

	// The steps above have removed their parameters, so any others must be those of TLS.
	switch {
	case secure:
		opt.TLSConfig, err = parseTLS("", params) // "": verify each server by the host that is dialed
		if err != nil {
			return err
		}
	case len(params) > 0:
		return errors.New("has an unknown parameter; a group takes db, password_file, auth_empty_password, sentinel_username, sentinel_password, " +
			"sentinel_password_file, sentinel_auth_empty_password and sentinel_tls, and with rediss+sentinel:// those of TLS")
	}

	a.Group = opt
	a.SentinelTLS, a.OwnTLS, err = parseSentinelTLS(own, secure)
	return err
}

// splitSentinelParams separates the sentinel_ parameters from the rest. They are returned in own, without that prefix.
func splitSentinelParams(params map[string]string) (rest, own map[string]string) {
	rest = make(map[string]string)
	own = make(map[string]string)
	for name, value := range params {
		if name, ok := strings.CutPrefix(name, "sentinel_"); ok {
			own[name] = value
		} else {
			rest[name] = value
		}
	}
	return rest, own
}

// parseSentinelTLS returns the sentinels' TLS configuration, and whether it differs from the masters'. secure says that
// the masters use TLS. sentinel_tls turns TLS on or off. sentinel_ca_file and the like turn it on too, and the
// sentinels then inherit none of the masters' TLS parameters.
func parseSentinelTLS(own map[string]string, secure bool) (c *tls.Config, differs bool, err error) {
	wanted, given := own["tls"]
	delete(own, "tls")

	bothUseTLS := wanted == "true" && secure
	followsMasters := !given || bothUseTLS
	switch {
	case given && wanted != "true" && wanted != "false":
		return nil, false, errors.New("sentinel_tls is true or false")
	case len(own) == 0 && followsMasters:
		return nil, false, nil // the same as for the masters
	}

	if wanted != "false" {
		c, err = parseTLS("", own)
		if err != nil {
			return nil, false, fmt.Errorf("of the sentinels: %w", err)
		}
	} else if len(own) > 0 {
		return nil, false, errors.New("has sentinel_tls=false, and parameters for the sentinels' TLS; leave out one of them")
	}
	return c, true, nil
}
