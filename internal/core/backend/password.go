package backend

// EmptyPassword stands for an empty password that must be sent, where "" means that there is no login. Unlike go-redis'
// own option for that, AuthEmptyPassword, it works with every version. Package redisconn sends "" in its place. Other
// clients send it as it is, which a user with nopass accepts too.
const EmptyPassword = "redlock-empty-password" // #nosec G101 -- no secret

// PasswordToSend returns the password with which username logs in. sendsEmpty says that a user without a password logs
// in too.
func PasswordToSend(username, password string, sendsEmpty bool) string {
	if sendsEmpty && username != "" && password == "" {
		return EmptyPassword
	}
	return password
}
