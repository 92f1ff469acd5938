package config

import (
	"errors"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file sorts the parameters of an address, which is often shared with another client. One that only tunes that
// client is ignored. One that chooses the server, the database or the login is obeyed by the parser of its kind of
// address, or refused. params_test.go takes its cases from go-redis' own parsers.

// tuningParams are the parameters with which other clients tune their pools, timeouts, protocol and reads. Their values
// are numbers or words.
var tuningParams = []string{
	"protocol", "unstable_resp3", "disable_identity", "disableIdentity", "read_buffer_size", "write_buffer_size",
	"dial_timeout", "read_timeout", "write_timeout", "context_timeout_enabled", "failing_timeout_seconds",
	"max_retries", "min_retry_backoff", "max_retry_backoff", "max_redirects", "dialer_retries", "dialer_retry_timeout",
	"pool_fifo", "pool_size", "pool_timeout", "min_idle_conns", "max_idle_conns", "max_active_conns", "max_concurrent_dials",
	"conn_max_idle_time", "conn_max_lifetime", "conn_max_lifetime_jitter", "conn_max_lifetime_reap_interval", "idle_timeout", "max_conn_age",
	"pipeline_pool_size", "pipeline_min_idle_conns", "pipeline_read_buffer_size", "pipeline_write_buffer_size",

	// These send the application's reads to replicas of the master that the lock uses.
	"read_only", "replica_only", "use_disconnected_replicas", "route_randomly", "route_by_latency", "route_by_latency_tolerance",

	// This one asks for what the lock does anyway: it verifies each member of a Cluster by that member's own host.
	"tls_verify_node_host",

	// These belong to clients in other languages.
	"family", "timeout", "socket_timeout", "socket_connect_timeout", "socket_keepalive", "retry_on_timeout", "health_check_interval", "decode_responses",
}

// labelParams are the parameters with which other clients name their connections. Their values are any text.
var labelParams = []string{"client_name", "identity_suffix", "identitySuffix"}

// An ignored parameter may have a part of the address that a wrong separator has joined to its value, such as further
// nodes or ssl=true. That must not be ignored with it.
var (
	tuningValue = regexp.MustCompile(`^[\pL\pN._:+-]*$`)
	joinedLabel = regexp.MustCompile(`[,?\s]|://`)
)

// foreignParams are the parameters of other clients that have another form here. The first that an address has gives the
// advice, so those that change the whole address come first.
var foreignParams = []struct {
	names  []string
	advice string
}{
	{[]string{"master_name"}, "for go-redis' redis://:SENTINEL-PASSWORD@HOST1:PORT/DB?addr=HOST2:PORT&master_name=NAME&password=PASSWORD " +
		"write redis+sentinel://:PASSWORD@HOST1:PORT,HOST2:PORT/NAME?db=DB&sentinel_password=SENTINEL-PASSWORD, and each user with its password"},
	{[]string{"addr"}, "list all hosts with commas, as in redis+cluster://HOST1:PORT,HOST2:PORT or redis+sentinel://HOST1:PORT,HOST2:PORT/NAME"},
	{[]string{"ssl", "tls"}, "leave it out, and for TLS begin the address with rediss, as in rediss://"},
	{[]string{"ssl_cert_reqs"}, "leave it out, and in place of the value none write skip_verify=true, which encrypts but trusts every certificate"},
	{[]string{"ssl_ca_certs", "ssl_certfile", "ssl_keyfile"}, "write ca_file, cert_file and key_file for the files of TLS"},
	{[]string{"password", "username"}, "write the credentials before the host, as in redis://USER:PASSWORD@HOST or redis://:PASSWORD@HOST"},
}

// parseQuery returns the parameters of u that are meant for the lock. Each of those may appear only once.
func parseQuery(u *url.URL) (map[string]string, error) {
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, errors.New("has parameters that cannot be read; percent-encode their special characters")
	}
	if err := checkForeignParams(query); err != nil {
		return nil, err
	}
	if err := checkIgnoredValues(u.RawQuery); err != nil {
		return nil, err
	}

	// In database 0 this client might lock beside the real holder.
	if slices.Contains(query["db"], "") {
		return nil, errors.New("has an empty db=, as from a variable that is not set; give the database's number, or leave the parameter out")
	}

	maps.DeleteFunc(query, func(name string, _ []string) bool {
		return slices.Contains(tuningParams, name) || slices.Contains(labelParams, name)
	})
	params := make(map[string]string, len(query))
	for name, values := range query {
		if len(values) != 1 {
			return nil, errors.New("has a parameter twice")
		}
		params[name] = values[0]
	}
	return params, nil
}

// checkForeignParams returns an error if query has one of the foreignParams.
func checkForeignParams(query url.Values) error {
	for _, p := range foreignParams {
		if i := slices.IndexFunc(p.names, query.Has); i >= 0 {
			return errors.New("has the parameter " + p.names[i] + " of another client; " + p.advice)
		}
	}
	return nil
}

// checkIgnoredValues returns an error if the value of an ignored parameter may hide another part of the address. It
// reads a label as it was written, where a character that is percent-encoded is no separator.
func checkIgnoredValues(rawQuery string) error {
	const separators = "separate nodes with commas and parameters with &"
	for pair := range strings.SplitSeq(rawQuery, "&") {
		// parseQuery has checked the encoding.
		name, written, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name)
		value, _ := url.QueryUnescape(written)

		switch {
		case slices.Contains(tuningParams, name) && !tuningValue.MatchString(value):
			return errors.New("has more than a number or a word after " + name + "=; leave that parameter out, and " + separators)
		case slices.Contains(labelParams, name) && joinedLabel.MatchString(written):
			return errors.New("has a comma, a question mark, a space or a URL after " + name + "=; percent-encode it if it belongs to the name, as in %2C for a comma, and " + separators)
		}
	}
	return nil
}

// takeBool removes a Boolean parameter from params, and returns its value. It accepts go-redis' spellings.
func takeBool(params map[string]string, name string) (bool, error) {
	value := params[name]
	delete(params, name)

	switch value {
	case "true", "1":
		return true, nil
	case "false", "0", "":
		return false, nil
	}
	return false, errors.New(name + " is true or false")
}
