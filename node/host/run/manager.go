// manager.go talks to the service manager that started the node, as sd_notify(3) describes.

package run

import (
	"errors"
	"fmt"
	"net"
	"os"

	"concordat/node"
	"concordat/node/host/config"
	"concordat/node/serve/endpoints"
)

// managerSocket is the variable that names the manager's socket. Without it there is no manager.
const managerSocket = "NOTIFY_SOCKET"

// notifyManager sends a state: READY=1 when the node serves, STOPPING=1 when it ends.
func (p *Process) notifyManager(state string) error {
	name := p.Getenv(managerSocket)
	if name == "" {
		return nil
	}
	c, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: name, Net: "unixgram"})
	if err == nil {
		_, err = c.Write([]byte(state))
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		return fmt.Errorf("telling the service manager %s: %w: unset %s if there is none", state,
			err, managerSocket)
	}
	return nil
}

// markPermanent gives an error an exit code of its own if every start would meet it again. A
// manager then leaves the node stopped. Elsewhere the exit code stays 1, as scripts know it.
func (p *Process) markPermanent(err error) error {
	if p.Getenv(managerSocket) == "" {
		return err
	}
	return &ExitError{exitPermanent, err}
}

// classifyStartError marks an error of node.Start as permanent if another start would meet it
// again.
func (p *Process) classifyStartError(err error) error {
	_, held := errors.AsType[*node.HeldError](err)
	_, outside := errors.AsType[*config.OutsideError](err)
	op, _ := errors.AsType[*net.OpError](err)
	forbidden := op != nil && op.Op == "listen" && errors.Is(op, os.ErrPermission)
	if held || outside || forbidden || errors.Is(err, endpoints.ErrUnknownAddress) {
		return p.markPermanent(err)
	}
	return err
}
