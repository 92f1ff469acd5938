// Package locate has what packages sentinel and cluster share when they look for a node's master.
//
// [Home] keeps a client with its Sentinel group or Cluster when an address passes to a stranger, a server of another
// deployment. [AskPeers] collects the replies for an inquiry, which package trust judges.
package locate
