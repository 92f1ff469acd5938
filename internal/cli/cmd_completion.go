package cli

import (
	"strings"

	"github.com/alecthomas/kong"
	"github.com/spf13/cobra"

	"github.com/redlock-go/redlock/internal/chaos"
)

// This file implements shell completion. kong has none, so its model of the command line is copied into cobra.

// completionCmd prints cobra's script for a shell. The script knows no flags: at each Tab it runs
// "redlock __complete WORD…", so it never goes out of date.
type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish. bash needs the package bash-completion, and zsh needs compinit."`
}

// Run is called by kong to execute the command.
func (c *completionCmd) Run(a *app, ctx *kong.Context) error {
	root := &cobra.Command{Use: ctx.Model.Name}
	switch c.Shell {
	case "bash":
		return root.GenBashCompletionV2(a.out, true)
	case "zsh":
		return root.GenZshCompletion(a.out)
	}
	return root.GenFishCompletion(a.out, true)
}

// asksToComplete reports whether a completion script is calling. Only the first argument decides, so no
// variable, lock name or job's argument turns another command into a completer.
func asksToComplete(args []string) bool { return len(args) > 0 && args[0] == cobra.ShellCompRequestCmd }

// complete prints the completions of the last argument. It runs no command and contacts no server.
func (a *app) complete(args []string) error {
	parser, err := a.parser()
	if err != nil {
		return err
	}

	root := completerOf(parser.Model.Node, beforeCommand(args) >= 0)
	root.SetArgs(args)
	root.SetOut(a.out)
	root.SetErr(a.stderr)

	if err := root.Execute(); err != nil {
		return exitError(exitUsage) // cobra has printed the error
	}
	return nil
}

// completerOf copies a node of kong's model, with its flags and subcommands, into a cobra command that does nothing.
// dashes says that the "--" of run or elect has been typed.
func completerOf(node *kong.Node, dashes bool) *cobra.Command {
	command := &cobra.Command{Use: node.Name, Short: firstSentence(node.Help), Run: func(*cobra.Command, []string) {}}
	command.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		switch {
		case len(args) < len(node.Positional):
			return choicesOf(node.Positional[len(args)]), cobra.ShellCompDirectiveNoFileComp
		case dashes:
			return nil, cobra.ShellCompDirectiveDefault // the shell completes file names
		case takesCommand(node):
			return []string{"--"}, cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}

	for _, flag := range shownFlags(node) {
		addFlag(command, flag)
	}
	for _, child := range node.Leaves(true) {
		if child.Name != "help" { // cobra adds its own, which completes the names of commands
			command.AddCommand(completerOf(child, dashes))
		}
	}
	return command
}

func addFlag(command *cobra.Command, flag *kong.Flag) {
	flags := command.PersistentFlags()
	text := firstSentence(flag.Help)
	short := ""
	if flag.Short != 0 {
		short = string(flag.Short)
	}

	switch {
	case flag.IsBool():
		flags.BoolP(flag.Name, short, false, text)
		if flag.Tag.Negatable != "" {
			flags.Bool("no-"+flag.Name, false, "The opposite of --"+flag.Name)
		}
	case flag.IsCumulative():
		flags.StringArrayP(flag.Name, short, nil, text) // cobra offers an array flag again after its first use
	default:
		flags.StringP(flag.Name, short, "", text)
	}

	files := cobra.ShellCompDirectiveNoFileComp
	if flag.PlaceHolder == "FILE" || flag.PlaceHolder == "DIR" {
		files = cobra.ShellCompDirectiveDefault
	}

	// This fails only for a flag that is unknown or already registered.
	_ = command.RegisterFlagCompletionFunc(flag.Name, cobra.FixedCompletions(choicesOf(flag.Value), files))
}

// choicesOf returns the values of an enum or of --scenario, and nothing for other values.
func choicesOf(value *kong.Value) []string {
	if value.Name == "scenario" { // no enum, since package chaos checks the names against the servers
		return chaos.ScenarioChoices()
	}
	return strings.FieldsFunc(value.Enum, func(r rune) bool { return r == ',' })
}
