package browser

import (
	"strings"
	"testing"

	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
)

// TestTheConsoleProposesEachEvent: each form gives a proposal that the service would carry out.
func TestTheConsoleProposesEachEvent(t *testing.T) {
	list := orgs.Found(t)
	dora := orgs.New(t, "dora")[0]
	dora.Run("concordat init member dora").Exits(0)
	console := list[0].Start("concordat console")
	console.WaitOutput("#enter=")
	p := openTab(t, address.FindString(console.Output()))
	p.waitText("bob's node")
	p.press("New proposal")
	begin := func(form, organisation string) {
		p.waitText("What should change?")
		p.selectOption("What should change?", form)
		if organisation != "" {
			fixture.Eventually(t, "the form lists the members", func() bool {
				return eval[bool](p, `document.querySelector("#field-organisation")?.length > 1`)
			})
			p.selectOption("organisation", organisation)
		}
	}
	giveCard := func() {
		p.waitText("the card that")
		p.uploadFile("input[type=file]", dora.Path("dora.card"))
		fixture.Eventually(t, "the card is read", func() bool {
			return eval[bool](p, `document.querySelector("#field-card").value !== ""`)
		})
	}
	review := func(texts ...string) {
		p.press("Add")
		p.waitText("Look first at what it would do")
		p.press("What would it do?")
		for _, text := range append(texts, "You sign the text") {
			p.waitText(text)
		}
	}

	begin("An organisation joins", "")
	giveCard()
	review("dora runs concordat join https://", "Seat for the node of an operator")
	p.auditAccessibility("console-admit")
	p.press("Remove")

	begin("An organisation gets new keys", "carol")
	giveCard()
	review("carol's node", "Record of a node")
	p.press("Remove")

	begin("An organisation leaves", "bob")
	p.typeInto("threshold", "1")
	review("bob's node", "Record of a node")
	p.press("Remove") // both of its actions

	begin("Enable automatic node replacement", "")
	p.waitText("how many replacements")
	review("up to 1000 times", "bob (")
	p.press("Remove")

	begin("The nodes get new code", "")
	p.typeInto("host data", strings.Repeat("ab", 32))
	review("Upgrade of the nodes")
	p.press("Remove")

	begin("A node moves", "bob")
	p.press("Add")
	p.waitText("address is missing")
	p.typeInto("address", dora.Address)
	review("Lets the node of bob", "Move of the node of an operator")
	p.press("Propose, and vote yes")
	p.waitText("You voted yes")
}
