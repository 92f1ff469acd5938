package redisconn

import (
	"cmp"
	"net"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// ReplicaAt returns the way to a replica that the server lists, with the server's settings. The address is as the
// server sees it, and may be a stranger's in the client's network. So it returns nil where a password would go to
// another host without a certificate that is checked first.
func (d *Dialer) ReplicaAt(addr string) backend.Dialer {
	o := d.Options
	ours, _, err := net.SplitHostPort(o.Addr)
	if err != nil || o.Network == "unix" {
		return nil
	}
	theirs, _, _ := net.SplitHostPort(addr)
	secret := o.Password != "" || o.CredentialsProvider != nil || o.CredentialsProviderContext != nil || o.OnConnect != nil
	checked := o.Dialer == nil && o.TLSConfig != nil && !o.TLSConfig.InsecureSkipVerify
	if secret && !checked && theirs != ours {
		return nil
	}
	if o.Addr = addr; o.TLSConfig != nil {
		o.TLSConfig = o.TLSConfig.Clone()
		o.TLSConfig.ServerName = cmp.Or(o.TLSConfig.ServerName, ours)
	}
	return New(&o)
}
