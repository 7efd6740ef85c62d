//go:build !linux

package units

import "errors"

// ActAsUser fails, because only Linux has systemd.
func ActAsUser(string, []string, func() error) error {
	return errors.New("this system has no systemd: run the command on the server")
}
