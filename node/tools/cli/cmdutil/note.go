package cmdutil

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"concordat/governance/action"
)

// NoteFlags are --title and --reason of a command that makes a proposal.
type NoteFlags struct{ action.Note }

// AddFlags declares the flags. A value that exceeds a limit is refused before the command runs.
func (f *NoteFlags) AddFlags(c *cobra.Command) {
	c.Flags().Var(noteValue{&f.Note, &f.Title}, "title",
		fmt.Sprintf("your name for the proposal, of at most %d characters; signed and public",
			action.MaxTitleLength))
	c.Flags().Var(noteValue{&f.Note, &f.Reason}, "reason",
		fmt.Sprintf("why you propose it, in at most %d characters; signed and public",
			action.MaxReasonLength))
}

// WithTitle returns the note of the flags, with this title unless they have one.
func (f *NoteFlags) WithTitle(format string, args ...any) action.Note {
	return action.Note{Title: cmp.Or(f.Title, action.NewTitle(format, args...)), Reason: f.Reason}
}

// ForApp returns the note for deploying the application in a folder. Its default title names that
// folder, or the project if a build wrote it.
func (f *NoteFlags) ForApp(dir string) action.Note {
	if absolute, err := filepath.Abs(dir); err == nil {
		dir = absolute
	}
	if name := filepath.Base(dir); name == "dist" || name == "build" {
		dir = filepath.Dir(dir)
	}
	return f.WithTitle("Deploy %s", filepath.Base(dir))
}

// noteValue is the flag for one part of a note.
type noteValue struct {
	note *action.Note
	part *string
}

// String implements pflag.Value.
func (v noteValue) String() string { return *v.part }

// Type implements pflag.Value.
func (noteValue) Type() string { return "TEXT" }

// Set implements pflag.Value.
func (v noteValue) Set(text string) error {
	*v.part = strings.TrimSpace(strings.ReplaceAll(text, "\r\n", "\n"))
	return v.note.Validate()
}
