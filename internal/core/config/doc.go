// Package config parses user settings: server URLs, such as redis://host:6379/1 or redis+sentinel://h1,h2,h3/name?db=1,
// and the REDLOCK_… environment variables.
//
// [Parse] converts a URL to go-redis options. It opens no connection, but reads the password and certificate files that
// the URL's parameters name, and arranges for each new connection to read them again. [Variables] reads the
// environment, both for the command and for programs that use the library. URLs and variables may contain passwords, so
// errors never quote them; [Redact] shows only the parts of an address that cannot be secret.
//
// An address names one server, a Sentinel group, a Cluster, or an endpoint: a fixed address of a managed service, which
// leads to the current master. ParseNodes in the root package makes voting nodes of them, and documents the URLs. It
// puts a subject before the errors of this package, which is why they read like "has no host".
package config
