package backend

// Kind is the type of a [Value].
type Kind uint8

// The kinds. A script returns Null for nil or false.
const (
	Null Kind = iota
	Integer
	Text
	Status // such as OK
	List
)

// Value is the result of a command or a script. The fields of other kinds are zero.
type Value struct {
	Kind    Kind
	Integer int64
	Text    string // also of a Status
	List    []Value
}
