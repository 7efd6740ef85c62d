// manager.go talks to the service manager that started the node, as sd_notify(3) describes.

package cli

import (
	"errors"
	"fmt"
	"net"

	"concordat/node"
	"concordat/node/cli/shell"
)

// managerSocket is the variable that names the manager's socket. Without it there is no manager.
const managerSocket = "NOTIFY_SOCKET"

// tellManager sends a state: READY=1 when the node serves, STOPPING=1 when it ends.
func (a *app) tellManager(state string) error {
	name := a.Env(managerSocket)
	if name == "" {
		return nil
	}
	c, err := net.Dial("unixgram", name)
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

// forGood gives an error an exit code of its own if every start would meet it again. A manager then
// leaves the node stopped. Elsewhere the exit code stays 1, as scripts know it.
func (a *app) forGood(err error) error {
	if a.Env(managerSocket) == "" {
		return err
	}
	return shell.ForGood(err)
}

// startError judges an error of node.Start.
func (a *app) startError(err error) error {
	if _, ok := errors.AsType[*node.HeldError](err); ok {
		return a.forGood(err)
	}
	return err
}
