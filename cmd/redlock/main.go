// Command redlock runs commands under a distributed lock on Redis, and inspects and maintains the lock's servers.
package main

import (
	"context"
	"os"

	"github.com/redlock-go/redlock/internal/cli"
)

func main() {
	os.Exit(cli.Run(context.Background(), os.Args[1:], os.Environ(), os.Stdin, os.Stdout, os.Stderr))
}
