package review

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"

	"concordat/governance/constitution"
	"concordat/js-apps/bundle"
	"concordat/js-apps/runtime"
	"concordat/ledger/base/diff"
	"concordat/ledger/base/jsondoc"
	"concordat/ledger/base/textfile"
	"concordat/node/tools/develop/appdefaults"
	"concordat/node/tools/develop/appfolder"
	"concordat/node/tools/govern/constitutions"
)

// Comparison says how the code of a proposal differs from a member's own build.
type Comparison struct {
	Equal bool `json:"equal"`
	// Compared names what the proposal sets: the constitution, the application, a machine image.
	Compared []string `json:"compared"`
	// Problems are reasons other than differences why the two are not equal.
	Problems    []string     `json:"problems"`
	Differences []Difference `json:"differences"`
	// OtherActions names the actions that set no code. Equal says nothing about them.
	OtherActions []string `json:"otherActions"`
	// BuildWarnings say what is stale in the folder of the build.
	BuildWarnings []string `json:"buildWarnings,omitempty"`
}

// Difference is a file or an endpoint that is not the same in the build and in the proposal.
type Difference struct {
	What   string   `json:"what"` // file, module, endpoint or image
	Name   string   `json:"name"`
	Change string   `json:"change"` // extra, missing or different, in the proposal
	Lines  []string `json:"lines"`  // from the build to the proposal, raw
}

// Compare compares the code of a proposal with a build. That is a folder with constitution.js,
// with CCF's four files of a constitution or with an application, or the file of a constitution or
// a bundle. It is read as for a proposal. It may also be the folder of a machine image.
func Compare(text []byte, build string) (*Comparison, error) {
	info, err := os.Stat(build)
	if err != nil {
		return nil, err
	}
	code := ParseCode(text)
	c := &Comparison{
		Compared: []string{}, Problems: append([]string{}, code.Unclear...),
		Differences: []Difference{}, OtherActions: append([]string{}, code.Others...),
	}
	if code.Constitution != nil {
		if err := c.compareConstitution(*code.Constitution, build, info.IsDir()); err != nil {
			return nil, err
		}
	}
	if code.App != nil {
		c.compareApp(code.App, build)
	}
	if err := c.compareImage(text, build); err != nil {
		c.Problems = append(c.Problems, err.Error())
	}
	switch {
	case code.Unreadable:
		c.Problems = append(c.Problems, "the text is not a list of actions that can be read")
	case len(c.Compared) == 0:
		c.Problems = append(c.Problems, "the proposal sets no constitution and no application")
	}
	c.Equal = len(c.Problems)+len(c.Differences) == 0
	return c, nil
}

// compareConstitution accepts the build as it is, or completed as `gov new` proposes it.
func (c *Comparison) compareConstitution(proposed, build string, isFolder bool) error {
	c.Compared = append(c.Compared, "constitution")
	paths := []string{build}
	if isFolder {
		paths = []string{filepath.Join(build, constitutionFile)}
		if _, err := os.Stat(paths[0]); errors.Is(err, fs.ErrNotExist) {
			paths, _, _ = constitutions.Paths(build) // a folder without them differs in all lines
		}
	}
	files, err := constitutions.Read(paths, readConstitutionFile)
	if err != nil {
		return err
	}
	own := map[string]string{}
	if text := constitution.Join(files); len(files) > 0 {
		own[constitutionFile] = text
		whole, err := constitutions.Complete(files, constitutions.Options{})
		if errors.Is(err, runtime.ErrForeign) {
			c.BuildWarnings = append(c.BuildWarnings, "your constitution is compared without Concordat's actions after it: "+err.Error())
		}
		if err == nil && len(diff.Texts(whole.Text, proposed)) < len(diff.Texts(text, proposed)) {
			own[constitutionFile] = whole.Text
			c.BuildWarnings = append(c.BuildWarnings, "your constitution is compared with Concordat's actions after it, as `concordat gov new set_constitution` proposes it")
		}
	}
	c.addDifferences("file", own, map[string]string{constitutionFile: proposed})
	return nil
}

func readConstitutionFile(path string) ([]byte, error) {
	text, err := textfile.ReadBounded(path, maxConstitution)
	if err == nil {
		text, err = textfile.Decode(text)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return text, nil
}

func (c *Comparison) compareApp(proposed *App, build string) {
	c.Compared = append(c.Compared, "application")
	own, err := c.buildApp(build, proposed)
	if err != nil {
		c.Problems = append(c.Problems,
			"the proposal replaces the application, and none was built: "+err.Error())
		return
	}
	c.addDifferences("module", own.Modules, proposed.Modules)
	c.addDifferences("endpoint", own.Endpoints, proposed.Endpoints)
	c.addDifferences("file", own.otherMetadata(), proposed.otherMetadata())
}

// buildApp returns the app of a folder: as it is written if the proposal has that, and else with
// the safe settings. The review of the proposal tells of a weak form.
func (c *Comparison) buildApp(build string, proposed *App) (*App, error) {
	warn := func(found ...string) { c.BuildWarnings = append(c.BuildWarnings, found...) }
	reader := appfolder.Reader{Form: appdefaults.AsWritten, Warn: warn}
	b, err := reader.Read(context.Background(), build)
	if err != nil {
		return nil, err
	}
	own, err := toApp(b, proposed)
	if safe, _, unfit := appdefaults.Apply(b, appdefaults.Safe); err == nil && unfit == nil &&
		!maps.Equal(own.Endpoints, proposed.Endpoints) {
		return toApp(safe, proposed)
	}
	return own, err
}

// toApp keeps the source maps of modules where the proposal has the same ones, as the proposals of
// other tools do.
func toApp(b *bundle.Bundle, proposed *App) (*App, error) {
	text, err := b.JSON()
	if err != nil {
		return nil, err
	}
	doc, err := jsondoc.Parse(text)
	if err != nil {
		return nil, err
	}
	own := new(Code).readApp(doc)
	for _, m := range b.Modules {
		if source, ok := proposed.Modules[m.Name]; ok && source == m.Module {
			own.Modules[m.Name] = source
		}
	}
	return own, nil
}

// otherMetadata returns what app.json has besides the endpoints.
func (a *App) otherMetadata() map[string]string {
	var rest []jsondoc.Member
	for _, m := range a.Metadata.Members() {
		if m.Name != "endpoints" {
			rest = append(rest, m)
		}
	}
	return map[string]string{metadataFile: normalizeJSON(jsondoc.NewObject(rest...).Append(nil))}
}

// changeLabels names the change of a row from the point of view of the build.
var changeLabels = map[string]string{"added": "extra", "removed": "missing", "changed": "different"}

func (c *Comparison) addDifferences(what string, own, proposed map[string]string) {
	for _, row := range (codeTable{old: own, new: proposed}).diffRows() {
		c.Differences = append(c.Differences,
			Difference{what, row.Key, changeLabels[row.Change], row.Lines})
	}
}

// maxConstitution bounds the file of a constitution, far above what a proposal can have.
const maxConstitution = 64 << 20
