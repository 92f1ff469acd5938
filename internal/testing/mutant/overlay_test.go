package mutant

import (
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

// switchedLine returns the first line of code with its switches, in which <A> stands for "A is off".
func switchedLine(name, code string) (string, error) {
	files, err := switchedFiles(fstest.MapFS{name: {Data: []byte("package p\nfunc f() {\n" + code + "\n}\n")}})
	if err != nil {
		return "", err
	}
	call := regexp.MustCompile(`(?:mutant\.Reach|redis\.mutant and redis\.mutant)\("(\w+)", "` + name + `:3"\)`)
	return strings.TrimSpace(call.ReplaceAllString(files[0].lines[2], "<$1>")), nil
}

func TestCommentsBecomeSwitches(t *testing.T) {
	for _, c := range []struct{ file, code, want string }{
		{"p.go", "if x := g(); x || y { //mutant:A false\n}", "if x := g(); ((x || y) && !(<A>)) {"},
		{"p.go", "return x, y //mutant:A,B true // why", "return x, ((y) || (<A> || <B>))"},
		{"p.go", "switch { case x: //mutant:A false\n}", "switch { case ((x) && !(<A>)):"},
		{"p.go", "x := T{a: 1, //mutant:A 2 //mutant:B 3\n}", "x := T{a: mutant.Pick((<B>), mutant.Pick((<A>), 1, 2), 3),"},
		{"p.go", `g("redis://é") //mutant:A skip`, `if !(<A>) { g("redis://é") }`},
		{"p.go", "//mutant:A x++; return", "if (<A>) { x++; return };"},
		{"p.go", "//mutant:A func g() {}", "func g() {}"},
		{"p.lua", "elseif x then return 1 end --mutant:A false -- why", "elseif ((<A>) and {false} or {x})[1] then return 1 end"},
		{"p.lua", "local x = y == 1 --mutant:A,B true", "local x = ((<A> or <B>) and {true} or {y == 1})[1]"},
		{"p.lua", "--mutant:A return 0", "if (<A>) then return 0 end"},
	} {
		got, err := switchedLine(c.file, c.code)
		require.NoError(t, err, c.code)
		require.Equal(t, c.want, got)
	}
}

func TestOverlayRejectsBadInput(t *testing.T) {
	for code, name := range map[string]string{
		"g() //mutant:A":            "p.go",
		"g() // mutant:A skip":      "p.go",
		"g() //mutant: A skip":      "p.go",
		"return //mutant:A false":   "p.go",
		"if x { //mutant:A skip\n}": "p.go",
		"g() --mutant:A false":      "p.lua",
		"-- mutant:A return":        "p.lua",
	} {
		_, err := switchedLine(name, code)
		require.ErrorContains(t, err, name+":3: ", code)
	}
}

func TestASiteIsReachedOnlyWhileItsGuardIsOff(t *testing.T) {
	reached.Clear()
	site := Site{"A", "p.go:3"}
	require.False(t, Reach("A", site.Place))
	require.False(t, site.IsReached())
	Turn("A")
	defer Turn(None)
	Guarded(func() { require.False(t, Off("A")) })
	require.False(t, Reach("B", site.Place))
	require.True(t, Reach("A", site.Place))
	require.True(t, site.IsReached())
	require.False(t, Site{"A", "p.go:4"}.IsReached())
}
