// second.go lets a second machine join, and leave again before the power cut.
//
// Each machine has a network of its own, and reaches the other only through the host. Nodes that
// recover look for each other at the addresses of their clients, which here are on loopback. So two
// could not recover together.

package acceptance

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"regexp"

	"concordat/ledger/base/textfile"
	"concordat/node/tools/govern/founding"
)

const secondMachine = "second"

// Parts of a node's log.
const (
	logPending = "join: the service knows this node"
	logJoined  = "this node is part of the service"
	logRekeyed = "the ledger has a new secret"
)

var nodeIDPattern = regexp.MustCompile(logStarted + `" node_id=([0-9a-f]{64})`)

func (s *service) joinSecond(ctx context.Context) error {
	if s.Isolated {
		return notChecked("--isolated keeps it from reaching the first")
	}
	if err := s.bootSecond(ctx); err != nil {
		return err
	}
	if err := s.second.awaitText(ctx, logPending); err != nil {
		return err
	}
	if err := s.second.await(ctx, nodeIDPattern.MatchString); err != nil {
		return err
	}
	s.secondID = nodeIDPattern.FindStringSubmatch(s.second.log.String())[1]
	if _, err := s.pass(ctx, "gov new transition_node_to_trusted --node", s.secondID); err != nil {
		return err
	}
	if err := s.second.awaitText(ctx, logJoined); err != nil {
		return err
	}
	_, err := s.awaitEvidence(ctx, secondMachine, s.second)
	return err
}

func (s *service) bootSecond(ctx context.Context) error {
	at, err := s.takePorts()
	if err != nil {
		return err
	}
	err = s.run(ctx, member, words("join "+founding.InvitationFile, s.addressFlags(at)...))
	if err != nil {
		return err
	}
	err = s.setConfig(member, "command", "join",
		map[string]string{"target_rpc_address": s.fromMachine(s.at.rpc)})
	if err != nil {
		return err
	}
	if err := s.writeDisk(ctx, member, secondMachine); err != nil {
		return err
	}
	s.second, err = s.boot(ctx, s.genuineBoot(secondMachine), secondMachine, at)
	return err
}

// certifyGateway puts the address under which other machines reach a node into its certificate.
func (c *check) certifyGateway(dir string) error {
	if !c.plan.Gateway.IsValid() {
		return nil
	}
	return c.setConfig(dir, "node_certificate", "subject_alt_names",
		[]string{"iPAddress:" + loopback.String(), "iPAddress:" + c.plan.Gateway.String()})
}

// setConfig changes the node's configuration in a member's folder.
func (c *check) setConfig(dir, section, key string, value any) error {
	file := c.path(dir, founding.NodeConfigFile)
	text, err := textfile.ReadJSON(file, textfile.MaxTextSize)
	if err != nil {
		return err
	}
	var config map[string]any
	if err := json.Unmarshal(text, &config); err != nil {
		return err
	}
	values, ok := config[section].(map[string]any)
	if !ok {
		return fmt.Errorf("%s has no %s", file, section)
	}
	values[key] = value
	text, err = json.Marshal(config)
	if err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o600)
}

// removeSecond waits for the rekey that ends a removal.
func (s *service) removeSecond(ctx context.Context) error {
	defer s.second.Kill()
	if _, err := s.pass(ctx, "gov new remove_node --node", s.secondID); err != nil {
		return err
	}
	return s.first.awaitText(ctx, logRekeyed)
}
