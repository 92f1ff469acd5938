# golangci-lint v2: everything is on, and what is off says why.
version: "2"

linters:
  default: all
  disable:
    - containedctx      # a Lease has a context by design: the one that ends with it
    - contextcheck      # a release must outlive the context of who asked for the lock
    - cyclop            # gocognit and test/repo bound functions; three such measures say one thing
    - depguard          # test/repo checks the imports, also those that come through another package
    - dupl              # table tests look alike on purpose
    - embeddedstructfieldcheck # where an embedded mutex stands is the author's choice
    - err113            # messages that say what to do are made where the facts are; the kinds are typed in errors.go
    - exhaustive        # a switch names the cases that it is about
    - exhaustruct       # deprecated, as its successor
    - exhaustruct_v5    # zero values are meant to be useful
    - forcetypeassert   # container/heap hands over any; elsewhere the compiler's types do
    - forbidigo         # test/repo has our own bans
    - funcorder         # files read from the caller's view down, not by visibility
    - funlen            # it counts blank lines; test/repo limits the lines of code
    - gochecknoglobals  # embedded scripts and sentinel errors are globals; state is not, reviewed by hand
    - gocyclo           # as cyclop
    - godoclint         # revive demands doc comments; their style is the reviewer's
    - goconst           # a string said twice is often clearer than a name for it
    - goprintffuncname  # note, problem, charge: short verbs of their own packages
    - gomoddirectives   # nested modules need replace
    - gomodguard        # deprecated, superseded by gomodguard_v2
    - gosmopolitan      # names in other scripts are what some tests are about
    - inamedparam       # a lone parameter of a one-method interface is named by its type
    - ireturn           # Clock and the backends are interfaces on purpose
    - lll               # gofmt and a reviewer's eye; signatures may be long
    - maintidx          # as cyclop
    - mnd               # numbers of the protocol are named in the design, tests have many
    - nestif            # as gocognit
    - nlreturn          # blank lines are punctuation, not a rule
    - noinlineerr       # if err := …; err != nil is idiomatic
    - nonamedreturns    # names document results of the same type
    - paralleltest      # tests that own servers, or a synctest bubble, run alone
    - perfsprint        # fmt says what it does; where it costs, the benchmark shows it
    - prealloc          # measured where it matters
    - recvcheck         # container/heap wants both kinds of receiver
    - tagalign          # kong's tags would make lines of 200 columns
    - tagliatelle       # the JSON names are fixed by the design (snake case)
    - testpackage       # step functions are tested from inside
    - thelper           # the function that a bubble runs is the test's body, whose failing line must show
    - tparallel         # as paralleltest
    - unqueryvet        # no SQL but in an example
    - varnamelen        # short names for short scopes
    - wrapcheck         # a wrapped error must add something
    - wsl               # superseded, and blank lines as nlreturn
    - wsl_v5            # as nlreturn
  settings:
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    gocritic:
      disabled-checks:
        - exitAfterDefer # examples end with log.Fatal, as a reader's main does
    gocognit:
      min-complexity: 30
    godox:
      keywords: [TODO, FIXME, XXX]
    gosec:
      excludes:
        - G115 # counts of nodes and milliseconds of a TTL, which New bounds
        - G204 # running the commands it is told to is what the CLI is for
        - G404 # jitter and simulation want math/rand
    govet:
      enable-all: true
      disable:
        - fieldalignment # order of fields is for readers
        - shadow         # err in an inner scope is idiomatic
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: range
        - name: receiver-naming
        - name: superfluous-else
        - name: time-naming
        - name: unreachable-code
        - name: var-declaration
  exclusions:
    generated: strict
    presets:
      - std-error-handling
      - common-false-positives
    rules:
      - path: _test\.go|^internal/testing/(locktest|search)/ # tests, and what only tests import
        linters: [errcheck, gocognit, gosec, musttag, noctx, unparam]
      - path: ^(bench|chaos_test|examples|test/interop|\.ci)/
        linters: [gosec, noctx]
      - path: ^examples/(first|fromenv)/ # as the README and Getting started show them
        linters: [gocritic]
      - path: ^internal/core/diag/ # diag.Config says it
        linters: [errname]
      - path: ^internal/chaos/redisproc/
        linters: [noctx] # free ports and readiness on loopback, bounded by a deadline

formatters:
  enable:
    - gofmt

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
