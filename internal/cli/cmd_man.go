package cli

import (
	"io"
	"strings"

	"github.com/alecthomas/kong"
	"github.com/muesli/roff"
)

// exitCodes are the rows of the man page's EXIT STATUS.
var exitCodes = []helpRow{
	{"0", "Success. run and elect exit with their command's code, or with 128 plus the number of the signal that ended it."},
	{"1", "The command failed or has a negative result, such as a lock that is not held. See each command."},
	{"64", "Invalid usage."},
	{"69", "No quorum: too few servers voted. Run redlock check."},
	{"70", "The lease was lost, or --max-hold was reached, so the command was stopped."},
	{"75", "The lock is held, or the job has already run for this tick or period."},
	{"78", "This host's configuration is invalid or does not match the servers."},
	{"126, 127", "The command of run or elect cannot be executed (126) or was not found (127)."},
}

// commandVariables are the variables that run and elect set for their command.
var commandVariables = []helpRow{
	{"REDLOCK_NAME", "The lock's name."},
	{"REDLOCK_FENCE", "The fencing token. It is empty with --shared."},
	{"REDLOCK_UNTIL", "The lease's expiry when the command started. Renewals extend the lease, but do not update this."},
	{"REDLOCK_TICK", "With --schedule, the tick of this run in UTC."},
}

// manHeading has no date, so that the page is reproducible. It also turns off hyphenation and justification, which
// would break up flags and examples.
const manHeading = ".TH REDLOCK 1 \"\" redlock \"User Commands\"\n.nh\n.ad l"

// manCmd prints the man page. It builds the page from the same rows as the help, so the two cannot differ.
type manCmd struct{}

// Run is called by kong to execute the command.
func (manCmd) Run(a *app, ctx *kong.Context) error {
	root := ctx.Model.Node
	page := manPage{roff.NewDocument()}
	page.section("Name", root.Name+" - a distributed lock on Redis")
	page.section("Synopsis", usageOf(root))
	page.section("Description", descriptionOf(root)+"\n"+durationsNote)
	page.section("Examples", "", examples[root.Name]...)

	page.Section("Commands")
	for _, command := range root.Leaves(true) {
		page.rows([]helpRow{{usageOf(command), descriptionOf(command)}})
		page.Indent(-1) // -1 is roff's default indentation
		page.rows(argumentRows(command))
		page.rows(flagRows(command))
		page.Paragraph()
		page.TextItalic("Examples:")
		page.rows(examples[command.Name])
		page.IndentEnd()
	}

	page.section("Global flags", "", flagRows(root)...)
	page.section("Environment", variablesNote+"\nrun and elect set these variables for their command:", commandVariables...)
	page.section("Exit status", "", exitCodes...)
	page.section("See also", "flock(1), timeout(1), crontab(5)\nhttps://github.com/redlock-go/redlock")

	// groff may print a bare hyphen or quote as a typographic one, which no shell understands.
	literal := strings.NewReplacer("-", `\-`, "'", `\(aq`, "…", `\&...`)
	_, err := io.WriteString(a.out, manHeading+literal.Replace(page.String())+"\n")
	return err
}

type manPage struct{ *roff.Document }

func (p manPage) section(title, text string, rows ...helpRow) {
	p.Section(title)
	p.Text(text)
	p.rows(rows)
}

func (p manPage) rows(rows []helpRow) {
	for _, row := range rows {
		p.TaggedParagraph(-1)
		p.TextBold(strings.TrimSpace(row.term))
		p.EndSection()
		p.Text(row.text)
	}
}
