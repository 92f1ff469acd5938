package cli

import (
	"cmp"
	"fmt"
	"io"
	"runtime"
	"runtime/debug"

	"github.com/alecthomas/kong"
)

// release and revision are set by make release, with -ldflags -X: a build from an archive has
// no repository to take them from.
var release, revision string

// build is which build of the command this is.
type build struct {
	Version  string `json:"version"`            // "devel" where nobody named one
	Commit   string `json:"commit,omitempty"`   // "" where the build had no repository
	Time     string `json:"time,omitempty"`     // of the commit
	Modified bool   `json:"modified,omitempty"` // the files were not those of the commit
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// buildOf reads what the Go command wrote into the program; what the release says goes first.
func buildOf(info *debug.BuildInfo, release, revision string) build {
	b := build{Version: release, Commit: revision, Go: runtime.Version(), Platform: runtime.GOOS + "/" + runtime.GOARCH}
	if info != nil {
		if info.Main.Version != "(devel)" {
			b.Version = cmp.Or(b.Version, info.Main.Version)
		}
		for _, s := range info.Settings {
			switch s.Key {
			case "vcs.revision":
				b.Commit = cmp.Or(b.Commit, s.Value)
			case "vcs.time":
				b.Time = s.Value
			case "vcs.modified":
				b.Modified = s.Value == "true"
			}
		}
	}
	b.Version = cmp.Or(b.Version, "devel")
	return b
}

func thisBuild() build {
	info, _ := debug.ReadBuildInfo()
	return buildOf(info, release, revision)
}

func (b build) print(w io.Writer) {
	fmt.Fprintln(w, "redlock", b.Version)
	if b.Commit != "" {
		note := ""
		if b.Time != "" {
			note = " of " + b.Time
		}
		if b.Modified {
			note += ", with uncommitted changes"
		}
		fmt.Fprintf(w, "commit %s%s\n", b.Commit, note)
	}
	fmt.Fprintf(w, "%s %s\n", b.Go, b.Platform)
}

// versionCmd prints which build this is.
type versionCmd struct{}

// Run is for kong.
func (versionCmd) Run(a *app) error {
	if a.flags.JSON {
		return a.printJSON(thisBuild())
	}
	thisBuild().print(a.stdout)
	return nil
}

// versionFlag is the same as a flag, which needs no command beside it.
type versionFlag bool

// BeforeReset is for kong, which calls it when the flag is given, before it looks for a command.
func (versionFlag) BeforeReset(ctx *kong.Context, a *app) error {
	a.flags.JSON = given(ctx)["json"]
	if err := (versionCmd{}).Run(a); err != nil {
		return err
	}
	ctx.Exit(exitOK)
	return nil
}
