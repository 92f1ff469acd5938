// Package chaos is the chaos engine: client processes that lock and release
// while nodes are killed, hung, cut off and made to forget, by a schedule that
// depends on nothing but a seed. What the clients saw is put before the judge.
package chaos
