// Package judge looks at what lock clients saw, after a run, and says whether a
// lock could have behaved like that. The clients may be simulated or processes;
// all that is needed is one monotonic clock for all of them.
package judge
