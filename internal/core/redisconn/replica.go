package redisconn

import (
	"cmp"
	"net"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file serves package sentinel, which looks for an endpoint's old master among the replicas of the new one. Proof
// that the old master has stepped down may shorten the quarantine after a failover.

// ReplicaAt returns a Dialer with d's settings for a replica that the server lists at addr. That address is as the
// server sees it, and may belong to an unrelated host in the client's network. So ReplicaAt returns nil if credentials
// would be sent to another host without first verifying its certificate. It also returns nil for a Unix socket.
func (d *Dialer) ReplicaAt(addr string) backend.Dialer {
	o := d.Options
	ours, _, err := net.SplitHostPort(o.Addr)
	if err != nil || o.Network == "unix" {
		return nil
	}

	theirs, _, _ := net.SplitHostPort(addr)
	// OnConnect may log in by itself.
	sendsCredentials := o.Password != "" || o.CredentialsProvider != nil || o.CredentialsProviderContext != nil || o.OnConnect != nil
	// A user's Dialer does its own TLS, so TLSConfig proves nothing about it.
	verifiesHost := o.Dialer == nil && o.TLSConfig != nil && !o.TLSConfig.InsecureSkipVerify
	if sendsCredentials && !verifiesHost && theirs != ours {
		return nil
	}

	// The replica must show a certificate for the configured name, since the listed address is not trusted.
	o.Addr = addr
	if o.TLSConfig != nil {
		o.TLSConfig = o.TLSConfig.Clone()
		o.TLSConfig.ServerName = cmp.Or(o.TLSConfig.ServerName, ours)
	}

	// The new Dialer is used for one connection, so d keeps the record of answering addresses and hanging callbacks.
	return New(&o).Sharing(d.shared)
}
