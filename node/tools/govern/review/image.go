package review

import (
	"fmt"
	"slices"

	"concordat/ledger/base/diff"
	"concordat/ledger/base/jsondoc"
	"concordat/node/tools/enclave/image"
)

// describedImage returns the manifest that stands beside the actions of a proposal, if there is
// one. Nothing but a member's own build shows that the actions list this image.
func describedImage(proposal jsondoc.Value) []Argument {
	manifest, ok := proposal.Lookup(image.ProposalMember)
	if !ok {
		return nil
	}
	return []Argument{{
		Name: image.ProposalMember + ", the proposer's word until gov diff --against confirms it",
		Text: indentJSON(manifest),
	}}
}

// compareImage compares a proposal with a build that is a machine image. An error says why they
// cannot be compared.
func (c *Comparison) compareImage(text []byte, build string) error {
	own, err := image.ReadManifest(build)
	if err != nil && !image.IsProposed(text) {
		return nil
	}
	c.Compared = append(c.Compared, "machine image")
	if err != nil {
		return fmt.Errorf("the proposal lists a machine image, and none was built: %w", err)
	}
	result, err := own.Compare(text)
	if err != nil {
		return fmt.Errorf("the proposal's machine image: %w", err)
	}
	c.OtherActions = slices.DeleteFunc(c.OtherActions, image.AdmitsCode)
	for _, d := range result.Differences {
		c.Differences = append(c.Differences,
			Difference{"image", d.Name, d.Change(), diff.Texts(asLines(d.Own), asLines(d.Other))})
	}
	return nil
}

func asLines(value string) string {
	if value == "" {
		return ""
	}
	return value + "\n"
}
