module github.com/redlock-go/redlock/test/durations

go 1.25.0

replace (
	github.com/redlock-go/redlock => ../../
	github.com/redlock-go/redlock/plugs/cronlock => ../../plugs/cronlock
	github.com/redlock-go/redlock/plugs/gocronlock => ../../plugs/gocronlock
)

require (
	github.com/redlock-go/redlock v0.0.0
	github.com/redlock-go/redlock/plugs/cronlock v0.0.0
	github.com/redlock-go/redlock/plugs/gocronlock v0.0.0
	github.com/robfig/cron/v3 v3.0.1
	github.com/stretchr/testify v1.11.1
)

require (
	github.com/agnivade/levenshtein v1.0.1 // indirect
	github.com/cespare/xxhash/v2 v2.3.0 // indirect
	github.com/davecgh/go-spew v1.1.1 // indirect
	github.com/dgryski/go-rendezvous v0.0.0-20200823014737-9f7001d12a5f // indirect
	github.com/go-co-op/gocron/v2 v2.22.0 // indirect
	github.com/google/uuid v1.6.0 // indirect
	github.com/hashicorp/errwrap v1.0.0 // indirect
	github.com/hashicorp/go-multierror v1.1.1 // indirect
	github.com/jonboulle/clockwork v0.5.0 // indirect
	github.com/pmezard/go-difflib v1.0.0 // indirect
	github.com/redis/go-redis/v9 v9.16.0 // indirect
	github.com/xhit/go-str2duration/v2 v2.1.0 // indirect
	github.com/yuin/gopher-lua v1.1.2 // indirect
	go.uber.org/goleak v1.3.0 // indirect
	golang.org/x/sys v0.30.0 // indirect
	golang.org/x/text v0.21.0 // indirect
	gopkg.in/yaml.v3 v3.0.1 // indirect
)
