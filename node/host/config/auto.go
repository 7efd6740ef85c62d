package config

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
)

// validateAuto checks the sections that a node with command.type Auto may come to use.
func (n *Node) validateAuto() error {
	c := &n.Command
	if err := n.validateSeat(); err != nil {
		return err
	}
	const noElection = ": with command.type Auto, followers or members open a recovered service: leave the section out"
	if c.Recover.SelfHealing != nil {
		return errors.New(selfHealingKey + noElection)
	} else if n.Sealing.protocol() != nil {
		return errors.New(protocolKey + noElection)
	}
	errs := []error{c.Recover.validateSuccessor()}
	if c.Join.Target == "" {
		errs = append(errs, c.Join.validateRetry())
	} else {
		errs = append(errs, c.Join.validate())
	}
	if len(c.Start.Members) > 0 {
		errs = append(errs, c.Start.validate(), n.validateCertDays())
	}
	return errors.Join(errs...)
}

// validateSeat demands that other nodes find this one at the same addresses after each boot.
func (n *Node) validateSeat() error {
	if err := validateFixedPort("network.node_to_node_interface", n.Network.NodeToNode); err != nil {
		return err
	}
	endorsed := false
	for _, name := range slices.Sorted(maps.Keys(n.Network.RPC)) {
		i := n.Network.RPC[name]
		if err := validateFixedPort("network.rpc_interfaces."+name,
			Address{i.Bind, i.Published}); err != nil {
			return err
		}
		endorsed = endorsed || i.Endorsement.Authority == "" || i.Endorsement.Authority == "Service"
	}
	if !endorsed {
		return errors.New("network.rpc_interfaces: with command.type Auto, other nodes join at an interface whose endorsement.authority is Service: add one")
	}
	return nil
}

func validateFixedPort(at string, a Address) error {
	for _, address := range []string{a.Bind, a.Published} {
		if _, port, err := net.SplitHostPort(address); err == nil && strings.Trim(port, "0") == "" {
			return fmt.Errorf("%s: %s: with command.type Auto, a node keeps its address from boot to boot: name a port other than 0", at, address)
		}
	}
	return nil
}
