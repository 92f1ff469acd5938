package repo_test

import (
	"encoding/json"
	"errors"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// The dependency list is a promise to users, so a test keeps it, not a review:
// who imports redlock gets these modules and no more.

const (
	self = "github.com/redlock-go/redlock"
	core = self + "/internal/core"
)

// direct is what our own code may import, indirect what those modules bring
// along (the oldest go-redis the first two, go-multierror the third, and the decoder of x/text the rest).
var (
	direct = []string{
		"github.com/redis/go-redis/v9", "github.com/google/uuid", "github.com/hashicorp/go-multierror", "golang.org/x/sys",
		"github.com/agnivade/levenshtein", "github.com/xhit/go-str2duration/v2",
		// Other packages of x/text have large tables.
		"golang.org/x/text/encoding/unicode", "golang.org/x/text/transform",
	}
	indirect = []string{
		"github.com/cespare/xxhash/v2", "github.com/dgryski/go-rendezvous", "github.com/hashicorp/errwrap",
		"golang.org/x/text/runes", "golang.org/x/text/internal/utf8internal", "golang.org/x/text/encoding/internal",
	}
)

// pkg is what go list says of a package.
type pkg struct {
	ImportPath string
	Imports    []string
	Standard   bool
	Error      *struct{ Err string }
}

// graph is a non-test build: packages by import path.
type graph map[string]pkg

// listDeps asks the go command for all that a package's build reaches.
func listDeps(t *testing.T, goos, root string) graph {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", "list", "-e", "-deps", "-json=ImportPath,Imports,Standard,Error", root)
	cmd.Env = append(os.Environ(), "GOOS="+goos, "CGO_ENABLED=0")
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list -deps %s: %v\n%s", root, err, stderr.String())
	}
	g, dec := graph{}, json.NewDecoder(strings.NewReader(string(out)))
	for {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return g
		} else if err != nil {
			t.Fatalf("reading go list: %v", err)
		}
		if p.Error != nil {
			t.Fatalf("go list -deps %s: %s: %s", root, p.ImportPath, p.Error.Err)
		}
		g[p.ImportPath] = p
	}
}

// chain is how the build comes from one package to another, by the shortest way.
func (g graph) chain(from, to string) string {
	came, queue := map[string]string{from: ""}, []string{from}
	for len(queue) > 0 && queue[0] != to {
		for _, next := range g[queue[0]].Imports {
			if _, seen := came[next]; !seen {
				came[next] = queue[0]
				queue = append(queue, next)
			}
		}
		queue = queue[1:]
	}
	var way []string
	for at := to; at != ""; at = came[at] {
		way = append(way, at)
	}
	slices.Reverse(way)
	return strings.Join(way, " → ")
}

// within reports whether a package belongs to one of the trees.
func within(path string, trees ...string) bool {
	return slices.ContainsFunc(trees, func(tree string) bool {
		return path == tree || strings.HasPrefix(path, tree+"/")
	})
}

// offences are the packages that the promise does not cover, each with its chain.
func (g graph) offences(root string) []string {
	var bad []string
	for path, p := range g {
		switch {
		case p.Standard, within(path, direct...), within(path, indirect...):
			continue
		case path == "golang.org/x/text/encoding": // without the character sets below it
			continue
		case !within(path, self):
			bad = append(bad, "a module that is not on the list: "+g.chain(root, path))
			continue
		case path != self && !within(path, core):
			bad = append(bad, "the root reaches only internal/core of this module: "+g.chain(root, path))
		}
		for _, next := range p.Imports { // our code must not lean on what others bring along
			if within(next, indirect...) {
				bad = append(bad, "not ours to import, it only comes along: "+path+" → "+next)
			}
		}
	}
	slices.Sort(bad)
	return bad
}

// On each system, the root package's build reaches only the standard library, the listed modules and, of this module,
// internal/core.
func TestDependencies(t *testing.T) {
	for _, goos := range []string{"linux", "darwin", "windows"} {
		t.Run(goos, func(t *testing.T) {
			for _, bad := range listDeps(t, goos, self).offences(self) {
				t.Errorf("%s\nThe root's build reaches the standard library, %s and what those need. "+
					"Move the code to a package above, or to a nested module.", bad, strings.Join(direct, ", "))
			}
		})
	}
}

func TestDependenciesRejectBadInput(t *testing.T) {
	std := pkg{Standard: true}
	g := graph{
		self:                            {Imports: []string{"time", self + "/internal/core/backend", "github.com/redis/go-redis/v9"}},
		self + "/internal/core/backend": {Imports: []string{"example.org/x"}},
		self + "/internal/cli":          {Imports: []string{"github.com/hashicorp/errwrap"}},
		"example.org/x":                 {Imports: []string{"time", self + "/internal/cli"}},
		"time":                          std, "github.com/hashicorp/errwrap": {},
		"github.com/redis/go-redis/v9": {Imports: []string{"github.com/hashicorp/errwrap"}},
	}
	want := []string{
		"a module that is not on the list: " + self + " → " + self + "/internal/core/backend → example.org/x",
		"not ours to import, it only comes along: " + self + "/internal/cli → github.com/hashicorp/errwrap",
		"the root reaches only internal/core of this module: " +
			self + " → " + self + "/internal/core/backend → example.org/x → " + self + "/internal/cli",
	}
	if got := g.offences(self); !slices.Equal(got, want) {
		t.Errorf("offences:\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// Leader election and the resource's side of fencing show that the public API
// is enough, so they use nothing else.
func TestBesideTheRootOnlyThePublicAPI(t *testing.T) {
	for _, dir := range []string{"election", "fence", "promredlock", "internal/metrics"} {
		root := self + "/" + dir
		for _, next := range listDeps(t, "linux", root)[root].Imports {
			if within(next, self+"/internal") && next != self+"/internal/metrics" {
				t.Errorf("%s imports %s: it may only use the public API", root, next)
			}
		}
	}
}

// client_golang is in go.mod for promredlock alone. TestDependencies keeps it from the root.
func TestOnlyPromredlockReachesPrometheus(t *testing.T) {
	const client = "github.com/prometheus/client_golang/prometheus"
	for _, dir := range []string{"cmd/redlock", "election", "fence", "redlocktest", "redsync", "plugs/httplock", "internal/metrics", "promredlock"} {
		if _, reaches := listDeps(t, "linux", self+"/"+dir)[client]; reaches != (dir == "promredlock") {
			t.Errorf("%s reaches %s: %t", dir, client, reaches)
		}
	}
}

// impure are the lines of a file that know more than they should: a Redis, a
// server, the network, a goroutine, channel or clock. allowed are the imports beside the standard library.
func impure(t *testing.T, name string, src any, allowed []string) []string {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}

	var bad []string
	add := func(at ast.Node, what string) { bad = append(bad, fset.Position(at.Pos()).String()+": "+what) }
	for _, spec := range file.Imports {
		path, _ := strconv.Unquote(spec.Path.Value)
		standard := !strings.Contains(strings.Split(path, "/")[0], ".")
		if within(path, "net", "os") || !standard && !slices.Contains(allowed, strings.TrimPrefix(path, core+"/")) {
			add(spec, "imports "+path)
		}
	}

	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.GoStmt:
			add(n, "starts a goroutine")
		case *ast.ChanType, *ast.SendStmt, *ast.SelectStmt:
			add(n, "uses a channel")
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && slices.Contains(clockReadings[x.Name], n.Sel.Name) {
				add(n, "asks a clock: "+x.Name+"."+n.Sel.Name)
			}
		}
		return true
	})
	return bad
}

var clockReadings = map[string][]string{
	"time":  {"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"},
	"clock": {"Read", "Quick", "System", "After", "AfterFunc"},
}

// pureFiles has what each may import.
var pureFiles = map[string][]string{
	"quorum.go":                   {"vote"},
	"clock.go":                    nil,
	"internal/core/vote/*.go":     nil,
	"internal/core/trust/*.go":    {"backend", "clock", "diag", "errtype", "seal", "token", "vote"},
	"internal/core/holders/*.go":  {"backend", "clock", "diag", "token"},
	"internal/core/protocol/*.go": {"vote", "diag", "clock", "backend", "token", "fencing", "holders", "trust"},
}

// The files of pureFiles use no goroutine, channel or clock. They import neither net nor os, and beside the standard
// library only what is listed for them.
func TestPureFiles(t *testing.T) {
	for pattern, allowed := range pureFiles {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no file is %s: %v", pattern, err)
		}
		for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
			for _, bad := range impure(t, name, nil, allowed) {
				t.Errorf("%s\nThis file knows no Redis, no network, no goroutine and no clock: pass in what it needs.", bad)
			}
		}
	}
}

func TestPureFilesRejectBadInput(t *testing.T) {
	const src = `package p
import ("net/url"; "time"; "github.com/redis/go-redis/v9"; "github.com/redlock-go/redlock/internal/core/vote"; "github.com/redlock-go/redlock/internal/core/redisconn")
func f(c chan int) { go f(nil); c <- 1; _ = time.Now(); _ = time.Second; _ = clock.Read(nil) }`
	if got := impure(t, "x.go", src, []string{"vote"}); len(got) != 8 {
		t.Errorf("%d findings, want 8 (3 imports, chan, go, send, Now, Read):\n%s", len(got), strings.Join(got, "\n"))
	}
}

// layers are the packages that the lock is made of, the lowest first. Each may import those before
// it, and no other of this module. The operators' code is last, so locking never depends on it.
var layers = []string{
	"errtype", "fips", "clock", "diag", "scripts", "backend", "vote", "seal", "token", "trust", "holders", "fencing", "protocol",
	"hedge", "usercode", "config", "schedule", "redisconn", "node", "locate", "sentinel", "cluster", "events",
	"nodeset", "inspect", "marker", "waiters",
	"admin/check", "admin/change/carry", "admin/change",
}

// upward are the imports of a build that do not run down.
func (g graph) upward() (bad []string) {
	for i, name := range layers {
		path := core + "/" + name
		if _, ok := g[path]; !ok {
			bad = append(bad, path+" is no part of the lock: take it off the list")
		}
		for _, next := range g[path].Imports {
			if low, own := strings.CutPrefix(next, self); own && !slices.Contains(layers[:i], strings.TrimPrefix(low, "/internal/core/")) {
				bad = append(bad, path+" imports "+next+", which is not below it")
			}
		}
	}
	return bad
}

// Each package of internal/core in the root's build is in layers, and imports from this module only the layers before its
// own.
func TestImportsRunDown(t *testing.T) {
	g := listDeps(t, "linux", self)
	for _, bad := range g.upward() {
		t.Error(bad)
	}
	for path := range g {
		if name, own := strings.CutPrefix(path, core+"/"); own && !slices.Contains(layers, name) {
			t.Errorf("%s is under the lock, and has no layer: say in layers what it may know", path)
		}
	}
}

func TestImportsRunDownRejectsBadInput(t *testing.T) {
	g := graph{self + "/internal/core/clock": {Imports: []string{self + "/internal/core/node"}}, self + "/internal/core/node": {Imports: []string{self}}}
	bad := strings.Join(g.upward(), "\n")
	for _, want := range []string{"clock imports " + self + "/internal/core/node,", "node imports " + self + ",", "backend is no part"} {
		if !strings.Contains(bad, want) {
			t.Errorf("no finding says %q in\n%s", want, bad)
		}
	}
}

// withoutIO are the packages that protocol may reach. Each has those of its imports that could do I/O, and what it
// takes from them.
var withoutIO = map[string][]string{
	"errtype": nil, "fips": nil, "protocol": nil, "fencing": nil, "holders": nil, "seal": nil, "trust": nil, "vote": nil, "backend": nil, "scripts": nil,
	"clock": {"golang.org/x/sys/unix"},                           // the boot clock, which TestPureFiles keeps protocol from reading
	"diag":  {"net", "os", "github.com/hashicorp/go-multierror"}, // error types
	"token": {"github.com/google/uuid"},                          // the format of a token
}

// waysToIO are the chains of imports that lead from package protocol to something that could do I/O.
func (g graph) waysToIO() (bad []string) {
	for name, excused := range withoutIO {
		path := core + "/" + name
		for _, next := range g[path].Imports {
			_, listed := withoutIO[strings.TrimPrefix(next, core+"/")]
			harmless := g[next].Standard && !within(next, "net", "os", "syscall", "log", "crypto/tls")
			if !listed && !harmless && !slices.Contains(excused, next) {
				bad = append(bad, g.chain(core+"/protocol", path)+" → "+next)
			}
		}
	}
	slices.Sort(bad)
	return bad
}

func TestProtocolReachesNoIO(t *testing.T) {
	for _, bad := range listDeps(t, "linux", core+"/protocol").waysToIO() {
		t.Errorf("%s\nMove the type that protocol needs to a package without I/O.", bad)
	}
}

func TestProtocolReachesNoIORejectsBadInput(t *testing.T) {
	g := graph{
		core + "/protocol": {Imports: []string{"time", "net", core + "/diag", core + "/fencing"}},
		core + "/diag":     {Imports: []string{"net"}},
		core + "/fencing":  {Imports: []string{core + "/node"}},
		"time":             {Standard: true},
		"net":              {Standard: true},
	}
	want := []string{core + "/protocol → " + core + "/fencing → " + core + "/node", core + "/protocol → net"}
	if got := g.waysToIO(); !slices.Equal(got, want) {
		t.Errorf("findings: %q, want %q", got, want)
	}
}
