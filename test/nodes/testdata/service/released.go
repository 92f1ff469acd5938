//go:build released

package main

import "github.com/redlock-go/redlock"

// nodesAt declares the deployment, since releases before 0.4 do not take every kind of client.
func nodesAt(url string) ([]redlock.Node, error) { return redlock.ParseNodes(url) }
