//go:build go1.26

// go.mod names the oldest Go that works, and that would also select its GODEBUG defaults, such as fewer post-quantum key
// exchanges in TLS. A command that is built with a newer Go keeps the newer defaults.

//go:debug default=go1.26

package main
