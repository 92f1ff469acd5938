package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/alecthomas/kong"
)

// This file lays out the help from kong's model of the command line. cmd_man.go uses the same rows.

// helpWidth is the maximum line length of a help text, in a terminal and in a pipe.
const helpWidth = 79

// The notes end the top-level help, and are part of the man page.
const (
	durationsNote = "A duration (D) has a unit: ms, s, m, h, d (24h) or w, as in 1.5s or 1d12h."
	variablesNote = "Each flag has an environment variable, such as REDLOCK_NODES for --nodes. The flag takes precedence. " +
		"Keep passwords off the command line: put the password in a file, and set REDLOCK_PASSWORD_FILE " +
		"(for sentinels, REDLOCK_SENTINEL_PASSWORD_FILE) to its path. " +
		"Or put the password itself into REDLOCK_PASSWORD or REDLOCK_SENTINEL_PASSWORD. If a file is given too, the file is used."
)

// helpCmd prints what --help prints.
type helpCmd struct {
	Command string `arg:"" optional:"" help:"The command to explain. Without one, all commands are listed."`
}

// Run is called by kong to execute the command.
func (c *helpCmd) Run(ctx *kong.Context) error {
	asked, err := kong.Trace(ctx.Kong, strings.Fields(c.Command))
	if err != nil {
		return err
	}
	if asked.Error != nil { // kong's error suggests a similar command
		return &usageError{asked.Error.Error() + "; see redlock help"}
	}

	return printHelp(kong.HelpOptions{}, asked)
}

// helpRow is a term, such as a flag or an example, and the text that explains it.
type helpRow struct{ term, text string }

// printHelp replaces kong's help printer, which puts the global flags first and cannot show examples.
func printHelp(_ kong.HelpOptions, ctx *kong.Context) error {
	w := ctx.Stdout
	root := ctx.Model.Node
	node := ctx.Selected()
	if node == nil {
		node = root
	}

	fmt.Fprintf(w, "Usage: %s\n\n", usageOf(node))
	printWrapped(w, "", descriptionOf(node))
	fmt.Fprint(w, "\nExamples:")
	for _, example := range examples[node.Name] {
		fmt.Fprintf(w, "\n  # %s\n  %s\n", example.text, example.term)
	}

	if node == root {
		printRows(w, "Commands", commandRows(root))
	} else {
		printRows(w, "Arguments", argumentRows(node))
		printRows(w, "Flags", flagRows(node))
	}
	printRows(w, "Global flags", flagRows(root))

	if node == root {
		for _, note := range []string{durationsNote, variablesNote, `Run "redlock help COMMAND" for a command's examples and flags.`} {
			fmt.Fprintln(w)
			printWrapped(w, "", note)
		}
	}
	return nil
}

// usageOf returns the usage line of a command, or of the root.
func usageOf(node *kong.Node) string {
	if node.Parent == nil {
		return node.Name + " COMMAND [flags]"
	}

	words := []string{node.FullPath(), "[flags]"}
	for _, flag := range node.Flags {
		if flag.Required {
			words = append(words, flag.Summary())
		}
	}

	for _, argument := range argumentRows(node) {
		words = append(words, argument.term)
	}

	return strings.Join(words, " ")
}

func descriptionOf(node *kong.Node) string { return strings.TrimSpace(node.Help + " " + node.Detail) }

// firstSentence returns the first sentence of text, without its full stop.
func firstSentence(text string) string {
	first, _, _ := strings.Cut(text, ". ")
	return strings.TrimSuffix(first, ".")
}

func commandRows(root *kong.Node) (rows []helpRow) {
	for _, command := range root.Leaves(true) {
		rows = append(rows, helpRow{command.Name, firstSentence(command.Help)})
	}
	return rows
}

// takesCommand reports whether a command takes "-- CMD". kong's model lacks that part, which Run removes before parsing.
func takesCommand(node *kong.Node) bool { return node.Name == "run" || node.Name == "elect" }

func argumentRows(command *kong.Node) (rows []helpRow) {
	for _, argument := range command.Positional {
		term := strings.ToUpper(argument.Name)
		if !argument.Required {
			term = "[" + term + "]"
		}
		rows = append(rows, helpRow{term, argument.Help})
	}

	// The arguments after "--" are not in kong's model.
	if takesCommand(command) {
		rows = append(rows, helpRow{"-- CMD [ARG…]", "The command to run, and its arguments. They are not passed through a shell."})
	}
	if command.Name == "chaos" {
		rows = append(rows, helpRow{"[-- PROGRAM [ARG…]]", programHelp})
	}
	return rows
}

// shownFlags returns a node's own flags, except hidden ones.
func shownFlags(node *kong.Node) []*kong.Flag {
	return slices.DeleteFunc(slices.Clone(node.Flags), func(flag *kong.Flag) bool { return flag.Hidden })
}

// flagRows returns a row for each flag. A flag without a short form is indented, so that the long forms line up.
func flagRows(node *kong.Node) (rows []helpRow) {
	for _, flag := range shownFlags(node) {
		short := "    "
		if flag.Short != 0 {
			short = fmt.Sprintf("-%c, ", flag.Short)
		}
		rows = append(rows, helpRow{short + flag.Summary(), flag.Help})
	}
	return rows
}

// printRows prints two columns under a title, or nothing if there are no rows.
func printRows(w io.Writer, title string, rows []helpRow) {
	if len(rows) > 0 {
		fmt.Fprintf(w, "\n%s:\n", title)
	}

	width := 0
	for _, row := range rows {
		width = max(width, utf8.RuneCountInString(row.term))
	}

	for _, row := range rows {
		printWrapped(w, fmt.Sprintf("  %-*s  ", width, row.term), row.text)
	}
}

// printWrapped prints head followed by text, and wraps text with a hanging indent.
func printWrapped(w io.Writer, head, text string) {
	line := head
	for i, word := range strings.Fields(text) {
		// The first word stays beside head, however long it is.
		if i > 0 && utf8.RuneCountInString(line+word) > helpWidth {
			fmt.Fprintln(w, strings.TrimRight(line, " "))
			line = strings.Repeat(" ", utf8.RuneCountInString(head))
		}
		line += word + " "
	}
	fmt.Fprintln(w, strings.TrimRight(line, " "))
}
