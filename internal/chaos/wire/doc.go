// Package wire reads the traffic between clients and Redis servers, and picks the requests that explain a violation.
package wire
