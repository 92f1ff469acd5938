// Package config reads what users write to set the lock up: the URLs of their servers, as
// redis://host:6379/1 or redis+sentinel://h1,h2,h3/name?db=1, and the REDLOCK_… variables.
//
// [Parse] makes go-redis options of a URL. It opens no connection, but reads the passwords and
// certificates that the parameters name, and lets each new connection read them again.
// [Variables] serves the command line and services alike. URLs and variables
// hold passwords, so no error repeats them: [Redact] shows only what can be nothing but an address.
//
// This package knows no votes. The root package's ParseNodes makes them, and documents the URLs.
package config
