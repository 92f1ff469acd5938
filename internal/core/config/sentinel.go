package config

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/redis/go-redis/v9"
)

// parseSentinel parses redis+sentinel://user:password@h1,h2:26379/name?db=1 into a. Its errors omit the address.
func (a *Address) parseSentinel(s string, secure bool) error {
	list, err := parseHosts(s, SentinelPort)
	if err != nil {
		return err
	}

	opt := &redis.FailoverOptions{SentinelAddrs: list.addrs}
	opt.MasterName, opt.DB, err = takeMaster(list.first, list.params)
	if err != nil {
		return err
	}

	opt.Username, opt.Password = credentials(list.first)
	params, own := splitSentinelParams(list.params)
	opt.CredentialsProvider, err = takeLogin(params, opt.Username, &opt.Password)
	if err != nil {
		return err
	}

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

// takeMaster returns the master's name and the database of a group's URL, and removes db from params. The database may
// be that parameter, or follow the name in the path, as in /name/1.
func takeMaster(u *url.URL, params map[string]string) (name string, db int, err error) {
	path := pathOf(u)
	if path == "" {
		return "", 0, errors.New("has no master name; write redis+sentinel://h1,h2,h3/name, and a database as /name/1")
	}
	// A comma here usually means that further nodes were not split off.
	if strings.Contains(path, ",") {
		return "", 0, errors.New("has a comma in the master's name; give every node as an address of its own")
	}

	param := params["db"]
	delete(params, "db")
	db, err = databaseNumber(param)
	name, number, hasNumber := strings.Cut(path, "/")
	if err != nil || !hasNumber {
		return name, db, err
	}

	// An encoded slash belongs to the name, so /a%2F1 must not lead to database 1 of the master "a".
	isEncoded := strings.Contains(strings.ToUpper(u.RawPath), "%2F")
	inPath, err := databaseNumber(number)
	if err != nil || isEncoded {
		return "", 0, errors.New("has a path that is no master name, and no name with a database number; write /name or /name/1")
	}
	if param != "" && db != inPath {
		return "", 0, errors.New("has one database in its path and another in the parameter db; leave out one of them")
	}
	return name, inPath, nil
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
