// Package search visits every state of the library's own state machines in two small worlds: make model. One is
// protocol.State with three modelled nodes and a rival (search.go). The other is protocol.State with node.Pipeline, on
// one connection to one memnode.Node (pipeline.go). docs/design/models.md has the scopes and the results.
package search
