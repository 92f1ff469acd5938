// Package search visits every state that the library's protocol.State can reach in a small world of three
// nodes and a rival: make model. docs/models.md has the scopes and the results.
package search
