package redlock

// KeyPrefix returns the text that precedes the name in the keys of this Locker's locks ([WithKeyPrefix]).
func (l *Locker) KeyPrefix() string { return l.settings.prefix }
