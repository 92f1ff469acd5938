// Package fips lets a program that enforces FIPS 140 compute the SHA-1 by which Redis names a script.
package fips
