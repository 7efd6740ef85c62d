package cmdutil

import (
	"fmt"

	"concordat/governance/constitution"
	"concordat/node/tools/govern/constitutions"
)

// ConstitutionForms says in a flag's help how a constitution is named.
const ConstitutionForms = "a file, several with commas between them, or a folder with CCF's actions.js, validate.js, resolve.js and apply.js"

// ReadConstitution returns the files that words of the command line name, in order.
func (a *App) ReadConstitution(words ...string) ([]constitution.File, error) {
	paths, warnings, err := constitutions.Paths(words...)
	if err != nil {
		return nil, err
	}
	if err := a.GuardInputs(paths...); err != nil {
		return nil, err
	}
	a.Warn(warnings...)
	return constitutions.Read(paths, a.ReadText)
}

// CompleteConstitution completes a constitution, and says on standard error what it has added.
func (a *App) CompleteConstitution(files []constitution.File,
	o constitutions.Options) (*constitutions.Completed, error) {
	whole, err := constitutions.Complete(files, o)
	if err != nil {
		return nil, err
	}
	for _, note := range whole.Notes {
		fmt.Fprintln(a.Err, "constitution:", note)
	}
	return whole, nil
}
