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

// build identifies the build of the command.
type build struct {
	Version  string `json:"version"`            // "devel" if the build has no version
	Commit   string `json:"commit,omitempty"`   // "" if the build had no repository
	Time     string `json:"time,omitempty"`     // the commit's time
	Modified bool   `json:"modified,omitempty"` // the checkout had uncommitted changes
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// buildOf reads the build information that the go command embeds. release and revision take precedence.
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

// versionCmd prints the build information.
type versionCmd struct{}

// Run is called by kong to execute the command.
func (versionCmd) Run(a *app) error {
	if a.flags.JSON {
		return a.printJSON(thisBuild())
	}
	thisBuild().print(a.stdout)
	return nil
}

// versionFlag is --version, which does the same as versionCmd and needs no command.
type versionFlag bool

// BeforeReset is the hook that kong calls for the flag, before it requires a command.
func (versionFlag) BeforeReset(ctx *kong.Context, a *app) error {
	// kong has not filled in the flags yet.
	a.flags.JSON = given(ctx)["json"]
	if err := (versionCmd{}).Run(a); err != nil {
		return err
	}

	ctx.Exit(exitOK)
	return nil
}
