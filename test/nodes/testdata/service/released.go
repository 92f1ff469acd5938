//go:build released

package main

import "github.com/redlock-go/redlock"

// nodesAt declares the deployment, since the releases do not take every kind of client.
func nodesAt(url string) ([]redlock.Node, error) { return redlock.ParseNodes(url) }
