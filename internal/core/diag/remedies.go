package diag

// This file words the remedies that change how a node is reached. The command has only addresses. A program has either
// go-redis options or an address, and an error does not know which, so the library's advice names both.

// Setting returns the name of a connection setting for the reader: the field of the go-redis options, or its form in an
// address.
func Setting(field, inAddress string) string {
	return ForReader(field+", or in an address "+inAddress, inAddress)
}

// WithTLS returns the advice to turn TLS on.
func WithTLS() string {
	return ForReader("set TLSConfig, or begin the address with rediss", "begin the address with rediss") + ", as in rediss://HOST"
}

// WithoutTLS returns the advice to turn TLS off.
func WithoutTLS() string {
	return ForReader("leave out TLSConfig, or begin the address with redis", "begin the address with redis") + ", not rediss"
}

// MoreTime returns the advice to raise the node timeout.
func MoreTime() string { return "raise " + ForReader("WithNodeTimeout", "--node-timeout") }

// sameDatabase ends the advice to write an address in another form. A client that lost its database on the way would lock
// beside the others.
const sameDatabase = ", followed by /DB if the lock's other clients select a database"

// AsServer returns the advice to configure a node as a single server.
func AsServer() string {
	return "give it as " + Setting("redlock.Master", "redis://HOST:PORT") + sameDatabase
}

// AsGroup returns the advice to configure a node as a Sentinel group.
func AsGroup() string {
	return "give the group as " + Setting("redlock.Sentinel", "redis+sentinel://HOST1:PORT,HOST2:PORT,HOST3:PORT/MASTER-NAME") + sameDatabase
}

// ClusterMember returns the advice for a Cluster member that was configured as a standalone master. Such a server
// answers only for its own slots, and may pass them to another server at any time.
func ClusterMember() string {
	return "the server is a member of a Redis Cluster, not an independent master; give the Cluster as " + Setting("redlock.Cluster", "redis+cluster://HOST:PORT") + sameDatabase
}

// The advice for a server that refuses to select a database. It suggests no other number, since clients of different
// databases do not exclude each other.
const (
	useTheirDatabase = "give the servers and the database that the lock's other clients use"

	noSuchDatabaseAdvice = "the server has no database with this number; " + useTheirDatabase +
		", or raise its setting databases, which on a Cluster of Valkey is cluster-databases"
	noClusterDatabasesAdvice = "the server is a member of a Redis Cluster without databases; " + useTheirDatabase +
		": redis+cluster://HOST:PORT/DB needs Valkey 9 or newer, with cluster-databases"
)

// ProxyAdvice is for an address that may be that of a proxy which parses commands. Such a proxy lacks some that the lock
// needs, and hides which server has answered.
const ProxyAdvice = "if this is a proxy that parses commands, such as twemproxy or Envoy's Redis filter, it cannot be used, so list the servers behind it"

// LateSecret continues the advice on a password or a certificate that is refused. One that is being rotated, and has yet
// to arrive, looks like one that was revoked.
func LateSecret() string {
	return " (in a rotation, calls fail until the new one arrives, and no restart is needed if it comes from " +
		ForReader("a file or a callback", "a file") + ")"
}

// wherePassword says where a node's password is set. The colon matters, because redis-cli needs none.
func wherePassword() string {
	const inAddress = "in the address as redis://:PASSWORD@HOST, with the colon"
	return ForReader("as Options.Password, or "+inAddress+", or for FromEnv", inAddress+", or") + " in REDLOCK_PASSWORD"
}

// VolatileAdvice is the advice for a server that may evict the ledger.
const VolatileAdvice = "set maxmemory-policy volatile-lru, which keeps keys that have no TTL"

// MinReplicasAdvice names the settings that make an isolated master stop accepting writes.
const MinReplicasAdvice = "set min-replicas-to-write to one less than the number of its replicas, at least 1, and min-replicas-max-lag to at most 10, on every server of the group"
