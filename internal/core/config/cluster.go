package config

import (
	"cmp"
	"errors"
	"net/url"
	"strconv"

	"github.com/redis/go-redis/v9"
)

// parseCluster parses redis+cluster://user:password@h1:6379,h2/1?votes=3 into options and the number of votes. Its errors
// omit the address.
func parseCluster(s string, secure bool) (*redis.ClusterOptions, int, error) {
	list, err := parseHosts(s, ServerPort)
	if err != nil {
		return nil, 0, err
	}
	opt := &redis.ClusterOptions{Addrs: list.addrs}

	db, err := takeDatabase(list.first, list.params)
	if err != nil {
		return nil, 0, err
	}
	if db != 0 {
		// The options have no field for it, so the address selects it as a program does.
		opt.NewClient = func(member *redis.Options) *redis.Client {
			member.DB = db
			return redis.NewClient(member)
		}
	}

	opt.Username, opt.Password = credentials(list.first)
	opt.CredentialsProvider, err = takeLogin(list.params, opt.Username, &opt.Password)
	if err != nil {
		return nil, 0, err
	}

	votes, err := takeVotes(list.params)
	if err != nil {
		return nil, 0, err
	}

	// The steps above have removed their parameters, so any others must be those of TLS.
	switch {
	case secure:
		opt.TLSConfig, err = parseTLS("", list.params) // "": verify each member by the host that is dialed
		if err != nil {
			return nil, 0, err
		}
	case len(list.params) > 0:
		return nil, 0, errors.New("has an unknown parameter; a Cluster takes votes=3, db, password_file and auth_empty_password, and with rediss+cluster:// those of TLS")
	}
	return opt, votes, nil
}

// takeDatabase returns the database of a Cluster's URL, which is its path or the parameter db, and removes that from params.
func takeDatabase(u *url.URL, params map[string]string) (int, error) {
	path := pathOf(u)
	param := params["db"]
	delete(params, "db")

	if path != "" && param != "" && path != param {
		return 0, errors.New("has one database in its path and another in the parameter db; give only the one that the lock's other clients use")
	}
	return databaseNumber(cmp.Or(path, param))
}

// ClusterDB returns the database that the address of a Cluster selects.
func (a Address) ClusterDB() int {
	if a.Cluster.NewClient == nil {
		return 0
	}

	c := a.Cluster.NewClient(new(redis.Options)) // it never connects
	defer c.Close()
	return c.Options().DB
}

// DefaultVotes is the default number of votes of a Cluster: the number of nodes that it counts as. The number is part
// of the seal, the record of the settings that all clients must share, so it does not depend on the number of masters.
const DefaultVotes = 3

// takeVotes removes the votes parameter from params and returns its value, or DefaultVotes if it is absent. Package
// cluster checks the range.
func takeVotes(params map[string]string) (int, error) {
	text, ok := params["votes"]
	delete(params, "votes")
	if !ok {
		return DefaultVotes, nil
	}

	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil {
		return 0, errors.New("votes must be a number, from 1 to the number of the Cluster's masters")
	}
	return int(n), nil
}
