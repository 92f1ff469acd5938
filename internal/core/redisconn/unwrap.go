package redisconn

import (
	"reflect"

	"github.com/redis/go-redis/v9"
)

// Applications often embed a go-redis client in a type of their own, as for tracing. The lock opens its own
// connections, and needs the options that only the inner client shows.

// maxWrappers bounds how deep Unwrap looks, since a struct may embed itself.
const maxWrappers = 8

// Unwrap returns the client that c embeds, through any levels of wrappers up to maxWrappers. It returns c itself if c
// embeds no client or several, and nil for a nil pointer of any type.
func Unwrap(c redis.UniversalClient) redis.UniversalClient {
	for range maxWrappers {
		v := reflect.Indirect(reflect.ValueOf(c))
		if !v.IsValid() {
			return nil
		}

		inner := embeddedClients(v)
		if len(inner) != 1 {
			break
		}
		c = inner[0]
	}
	return c
}

// embeddedClients returns the clients that the struct v embeds, directly or through other embedded structs.
func embeddedClients(v reflect.Value) (clients []redis.UniversalClient) {
	if v.Kind() != reflect.Struct {
		return nil
	}

	for _, f := range reflect.VisibleFields(v.Type()) {
		if !f.Anonymous || !f.IsExported() || !isClientType(f.Type) {
			continue
		}

		var c redis.UniversalClient // stays nil where the field, or a pointer on the way to it, is nil
		if field, err := v.FieldByIndexErr(f.Index); err == nil {
			c, _ = reflect.TypeAssert[redis.UniversalClient](field)
		}
		clients = append(clients, c)
	}
	return clients
}

// isClientType reports whether t is one of go-redis' clients, or an interface for them.
func isClientType(t reflect.Type) bool {
	switch t {
	case reflect.TypeFor[*redis.Client](), reflect.TypeFor[*redis.ClusterClient](), reflect.TypeFor[*redis.Ring]():
		return true
	}
	return t.Kind() == reflect.Interface && t.Implements(reflect.TypeFor[redis.UniversalClient]())
}
