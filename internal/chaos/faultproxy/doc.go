// Package faultproxy is a TCP proxy on loopback between a client and one
// server, which does to the connection what networks do: refuse it, lose or
// keep what is sent one way, deliver it late, cut it in the middle of a reply.
//
// A pair is a client's connection together with the proxy's connection to the
// server. It has two links: up for the requests, and down for the replies.
//
// It keeps at most 256 KiB for each direction of a connection. At that bound it
// stops reading, and the sender feels TCP's own backpressure.
//
// The kernel accepts connections, so a new one is established even where a
// blackhole would lose its first packet. A client whose server cannot be
// reached is accepted and then reset, maybe before its connect has returned; only
// RefuseNew looks like a closed port.
package faultproxy
