//go:build !newest

package nodes_test

import "reflect"

// newerValues is empty with the oldest go-redis. See client_newest_test.go.
var newerValues []func() reflect.Value
