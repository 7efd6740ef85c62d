//go:build integration

package powercut

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"concordat/governance/constitution"
	"concordat/node/client"
	"concordat/tests/e2e/founding/orgs"
	"concordat/tests/fixture"
	"concordat/tests/service"
)

var byHand = flag.Bool("by-hand", false, "also upgrade a service that was founded by hand")

func TestAServiceThatWasFoundedByHandBecomesUnattended(t *testing.T) {
	if !*byHand {
		t.Skip("make powercuts runs it")
	}
	c := foundByHand(t, previousRelease(t))
	c.voteUpgrade("--unattended")
	for _, o := range []*orgs.Org{c.orgs[2], c.orgs[1], c.orgs[0]} {
		o.Run("concordat upgrade config node/config.json --platform virtual").Exits(0)
		o.NodeProgram = ""
		c.restart(o)
		c.voteUpgrade("--unattended") // the node begins to seal, so its row differs from its seat's
		o.Node.WaitOutput("this node is part of the service")
		c.waitOpen(len(c.orgs))
	}
	c.checkUpgraded()
	c.endTrial()
	for _, o := range c.orgs {
		o.Follower = o.Start("concordat follow --allow virtual")
	}
	c.waitPrints("concordat status", "needs no person", "all is well")
	var network struct {
		Authority string `json:"ca_certificate"`
	}
	fixture.Check(t, c.clients[0].GetJSON(t.Context(), "/node/network", &network))
	c.authority = fixture.Save(t, "ca_cert.pem", network.Authority)
	c.connect(c.authority)
	c.load = startLoad(t, c.clients)
	c.first = c.load.waitCommits(t)
	c.firstReceipt = c.fetchReceipt(c.first)
	c.cut()
	c.start(c.orgs...)
	c.checkWell()
	fixture.Contains(t, c.audit(), "approved_opening")
}

func (c *consortium) connect(cert string) {
	c.clients = nil
	for _, o := range c.orgs {
		node := fixture.Must(client.New(client.Options{URL: "https://" + o.Address, ServiceCert: fixture.File(c, cert)}))(c)
		c.Cleanup(node.Close)
		c.clients = append(c.clients, node)
	}
}

// foundByHand starts a service with Start and Join, without operators or sealing.
func foundByHand(t *testing.T, program string) *consortium {
	c := &consortium{T: t, orgs: newOrgs(t)}
	alice := c.orgs[0]
	var members, urls []string
	for _, o := range c.orgs {
		o.Run("concordat keygen --name m --enc-key").Exits(0)
		members = append(members, fmt.Sprintf(`{"certificate_file":%q,"encryption_public_key_file":%q}`,
			o.Path("m_cert.pem"), o.Path("m_enc_pubk.pem")))
		urls = append(urls, "https://"+o.Address)
	}
	rules := fixture.Save(t, "constitution.js",
		string(fixture.Must(exec.Command(program, "gov", "constitution").Output())(t))+constitution.Virtual().Text)
	command := fmt.Sprintf(`"Start","start":{"constitution_files":[%q],"members":[%s],
		"initial_service_certificate_validity_days":90}`, rules, strings.Join(members, ","))
	for _, o := range c.orgs {
		fixture.Check(t, os.Mkdir(o.Path("node"), 0o755))
		fixture.Check(t, os.WriteFile(o.Path("node/config.json"), fmt.Appendf(nil,
			`{"network":{"node_to_node_interface":{"bind_address":%q},"rpc_interfaces":{"main":{"bind_address":%q}}},
			"ledger":{"directory":"node/ledger"},"command":{"type":%s}}`, o.PeerAddress(), o.Address, command), 0o644))
		if o != alice {
			fixture.Check(t, os.WriteFile(o.Path("service_cert.pem"), fixture.File(t, alice.Path("service_cert.pem")), 0o644))
		}
		o.NodeProgram = program
		c.start(o)
		service.Wait(t, o.Name+" is active", func() bool {
			return o.Run("concordat gov activate --member-cert m_cert.pem --member-key m_privk.pem --url https://"+o.Address).Code == 0
		})
		o.Run("concordat login m --member-cert m_cert.pem --member-key m_privk.pem --memory follower --url " + strings.Join(urls, ",")).Exits(0)
		if t.Failed() { // without a profile, commands would go to the default address
			t.FailNow()
		}
		command = fmt.Sprintf(`"Join","join":{"target_rpc_address":%q}`, alice.Address)
	}
	for _, action := range []string{
		"set_js_app --app " + service.WriteApp(t, endpoints, module), "transition_service_to_open",
		"set_node_replacement --silent-seconds 10 --settle-seconds 1",
	} {
		id := alice.Run("concordat gov new " + action + " --vote --output id").Exits(0).Out
		c.orgs[1].Run("concordat gov vote " + strings.TrimSpace(id)).Exits(0)
	}
	c.connect(alice.Path("service_cert.pem"))
	c.waitOpen(len(c.orgs))
	return c
}
