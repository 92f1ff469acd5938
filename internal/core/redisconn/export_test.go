package redisconn

// These are for the tests that use the in-memory node, which imports this package.
var (
	ErrProtocol = errProtocol
	ConnTo      = connTo
	Scripted    = scripted
	Bulk        = bulk
	Bundles     = bundles
	FreeCall    = freeCall
)
